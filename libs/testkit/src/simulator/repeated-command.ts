import type { ClientCommand, CommandOutcome } from '#contracts';
import type { Caller, CallerOptions } from './caller';
import { SimulationFailure } from './failure';
import { responseText, FirstResponse } from './first-response';

export interface CommandRequest {
  readonly command: ClientCommand;
  readonly what: string;
  readonly onResponse: (outcome: CommandOutcome) => void;
  /** Called if the command certainly had no effect. */
  readonly onRejected: () => void;
}

export interface RepeatedCommandOptions extends CallerOptions {
  readonly caller: Caller;
  /** Whether the client has stopped and sends no more retries. */
  readonly isStopped: () => boolean;
  readonly onEnd: () => void;
}

const MOST_TRIES = 6;
const MEAN_PAUSE_MS = 60;
/** For commands with an idempotency key: how often one is sent again after a rejection, and after a response. */
const REPEAT_REJECTED_SHARE = 0.7;
const REPEAT_ANSWERED_SHARE = 0.25;

/**
 * One command of a client. With an idempotency key, it is sent to one node after another until there is a response,
 * and sometimes once more after that. Every response must equal the first one. Without a key, it is sent once.
 */
export class RepeatedCommand {
  private tries = 0;
  private readonly first = new FirstResponse();
  /** Whether a try had an unknown outcome. */
  private isOutcomeUnknown = false;
  private shouldRepeat = false;

  constructor(
    private readonly options: RepeatedCommandOptions,
    private readonly request: CommandRequest,
  ) {}

  send(): void {
    const { world, random, caller, tally } = this.options;
    const { command, what } = this.request;
    this.tries++;
    this.shouldRepeat = false;
    const up = [...world.hosts.values()].filter(({ isUp }) => isUp);
    if (up.length === 0) return this.skipTry(REPEAT_REJECTED_SHARE);
    if (this.tries > 1) tally.retries++;
    const again = this.tries > 1 ? `, try ${this.tries}` : '';
    const host = random.pick(up);
    caller.ask(host, `${what}${again}`, (timeoutMs) => host.node!.engine.write(command, { timeoutMs }), {
      onResponse: (outcome) => this.receive(outcome),
      onRejected: () => (this.shouldRepeat = this.mayRepeat(REPEAT_REJECTED_SHARE)),
      onUnknown: () => {
        this.isOutcomeUnknown = true;
        this.shouldRepeat = this.mayRepeat(1);
      },
      onEnd: () => this.repeatOrEnd(),
    });
  }

  private skipTry(share: number): void {
    this.shouldRepeat = this.mayRepeat(share);
    this.repeatOrEnd();
  }

  private mayRepeat(share: number): boolean {
    const { isStopped, random } = this.options;
    const { command } = this.request;
    const isIdempotent = 'idempotency' in command && command.idempotency !== undefined;
    if (!isIdempotent || this.tries >= MOST_TRIES || isStopped()) return false;
    return random.chance(share);
  }

  private receive(outcome: CommandOutcome): string {
    const isFirst = !this.first.isKnown;
    const fault = this.first.faultOf(outcome);
    if (fault !== undefined) throw new SimulationFailure(`${this.options.name} ${fault}`);
    if (isFirst) this.request.onResponse(outcome);
    this.shouldRepeat = this.mayRepeat(REPEAT_ANSWERED_SHARE);
    return `${outcome.replayed === true ? 'replayed ' : ''}${responseText(outcome)}`;
  }

  private repeatOrEnd(): void {
    const { world, random, name, onEnd } = this.options;
    if (this.shouldRepeat) {
      world.scheduler.after(random.between(0, 2 * MEAN_PAUSE_MS), `${name} sends again`, () => this.send());
      return;
    }
    if (!this.first.isKnown && !this.isOutcomeUnknown) this.request.onRejected();
    onEnd();
  }
}
