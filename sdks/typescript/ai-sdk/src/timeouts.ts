// The option `timeout` of one `streamText`. The AI SDK's timers can't pause during a wait, so these replace them.
import type { WorkUnit } from '@agentstate/client/session-log';
import {
  getStepTimeoutMs,
  getToolTimeoutMs,
  getTotalTimeoutMs,
  type TimeoutConfiguration,
  type ToolSet,
} from 'ai';

type Limits = TimeoutConfiguration<ToolSet> | undefined;

const TIMED_OUT = 'The operation was aborted due to timeout';

export class Timeouts {
  private readonly expired = new AbortController();
  /** Aborted after `totalMs` or `stepMs`. */
  readonly signal: AbortSignal = this.expired.signal;
  private limits: Limits;
  private cancelTotal: (() => void) | undefined;
  private cancelStep: (() => void) | undefined;

  constructor(private readonly root: WorkUnit) {}

  /** Returns the limits that stay with the AI SDK, because they end before the tools start. */
  begin(limits: Limits): Limits {
    this.limits = limits;
    this.cancelTotal = abortAfter(this.root, this.expired, getTotalTimeoutMs(limits), TIMED_OUT);
    if (typeof limits !== 'object') return undefined;
    return { ...limits, totalMs: undefined, stepMs: undefined, toolMs: undefined, tools: undefined };
  }

  beginStep(): void {
    const stepMs = getStepTimeoutMs(this.limits);
    this.cancelStep?.();
    this.cancelStep = abortAfter(this.root, this.expired, stepMs, `Step timeout of ${stepMs}ms exceeded`);
  }

  /** Returns the `abortSignal` for a call of a tool. */
  signalOf(tool: string, unit: WorkUnit, given: AbortSignal | undefined): AbortSignal | undefined {
    const toolMs = getToolTimeoutMs(this.limits, tool);
    if (toolMs === undefined) return given;
    const expired = new AbortController();
    abortAfter(unit, expired, toolMs, TIMED_OUT);
    return AbortSignal.any(given ? [given, expired.signal] : [expired.signal]);
  }

  end(): void {
    this.cancelTotal?.();
    this.cancelStep?.();
  }
}

function abortAfter(
  unit: WorkUnit,
  controller: AbortController,
  workMs: number | undefined,
  message: string,
): (() => void) | undefined {
  if (workMs === undefined) return undefined;
  return unit.setTimeout(() => controller.abort(new DOMException(message, 'TimeoutError')), workMs);
}
