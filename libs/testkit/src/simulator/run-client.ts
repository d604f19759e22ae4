import {
  type CommandOutcome,
  LIMITS,
  type ReadOutcome,
  type ReadRequest,
  RUN_IDS,
  type RunAction,
  STREAM_START,
  StateError,
} from '#contracts';
import { PatientCaller } from './patient-caller';
import type { RunEvent, RunObject } from './run-rules';

const LINEARIZABLE = { kind: 'linearizable' } as const;

export const parsed = <Value>(json: Uint8Array): Value => JSON.parse(Buffer.from(json).toString()) as Value;

/** The requests of runs. Each is repeated at any node until it has a response. */
export class RunClient extends PatientCaller {
  /** Returns `undefined` if a quota has refused the command. */
  async act(ns: string, action: RunAction): Promise<CommandOutcome | undefined> {
    const { last } = await this.repeat(`${action.type} in ${ns}`, (engine, limit) =>
      engine.write({ kind: 'runs', ns, action }, limit),
    );
    if (!(last instanceof StateError)) return last;
    if (last.code !== 'quota_exceeded' || action.type !== 'send') throw last;
    return undefined;
  }

  async objects(ns: string, prefix: string = RUN_IDS.all): Promise<readonly RunObject[]> {
    const page = await this.read({ kind: 'list', ns, prefix, limit: LIMITS.pageRows });
    return page.kind === 'page' ? page.objects.map((json) => parsed<RunObject>(json)) : [];
  }

  /** Whether a worker has had the lease of a run since that version was written. */
  async isLeased(ns: string, run: RunObject): Promise<boolean> {
    const found = await this.read({ kind: 'lease', ns, key: RUN_IDS.queue + (run.tags['thread'] ?? '') });
    return found.kind === 'lease' && found.lease.token <= run.commit_seq;
  }

  async events(ns: string, key: string): Promise<readonly RunEvent[]> {
    const page = await this.read({
      kind: 'stream',
      ns,
      id: RUN_IDS.events + key,
      from: STREAM_START,
      maxBytes: LIMITS.streamPageBytes,
    });
    const messages = page.kind === 'stream' ? Buffer.concat(page.data).toString() : '';
    return JSON.parse(`[${messages.slice(0, -1)}]`) as readonly RunEvent[];
  }

  private async read(request: ReadRequest): Promise<ReadOutcome> {
    const what = `${request.kind} in ${request.ns}`;
    return (
      await this.untilDone(what, (engine, limit) =>
        engine.read(request, { consistency: LINEARIZABLE, ...limit }),
      )
    ).outcome;
  }
}
