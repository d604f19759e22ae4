// Takes the messages of a chat before each call of the model. A replay gets the same messages at the same steps.
import type { WorkerRunContext } from '@agentstate/client';
import type { ModelMessage, UIMessageChunk } from 'ai';
import { chunksOf } from './chunks.js';
import { type Joined, joinedIn, joinedOf, markOf } from './joined.js';
import type { Question } from './questions.js';
import { responseOf } from './recorder.js';
import type { ChatInput } from './turns.js';

interface NextStep {
  readonly round: number;
  readonly step: number;
  /** The responses of the round so far. */
  readonly responses: readonly ModelMessage[];
  /** An earlier attempt has emitted its start, so no message can precede it any more. */
  readonly isInOutput: boolean;
}

const takeOf = (round: number, step: number): string => `messages/${round}/${step}`;

export class Steering {
  /** The messages that this attempt has taken or replayed. */
  readonly taken: Joined[] = [];
  /** By round and step. An attempt can repeat a round, and a repeated name of `receive` would take other messages. */
  private readonly steps = new Map<string, Promise<Joined[]>>();
  /** The messages that have declined the approvals before the next round. */
  private declining: Joined[] = [];

  constructor(
    private readonly run: WorkerRunContext<ChatInput>,
    private readonly declines: boolean,
    private readonly storeTurns: () => Promise<unknown>,
  ) {}

  /** Returns the messages that the model gets first in a step. */
  before(next: NextStep): Promise<Joined[]> {
    const name = `${next.round}/${next.step}`;
    const messages = this.steps.get(name) ?? this.take(next);
    this.steps.set(name, messages);
    return messages;
  }

  /** Ends the current answer for each message of a step, unless an earlier attempt has done that. */
  async mark(round: number, step: number): Promise<void> {
    const messages = (await this.steps.get(`${round}/${step}`)) ?? [];
    if (messages.length === 0) return;
    const marked = new Set(chunksOf(this.run.output).map((chunk) => joinedIn(chunk)?.runId));
    const unmarked = messages.filter(({ runId }) => !marked.has(runId));
    await Promise.all(unmarked.map((joined) => this.run.emit(markOf(joined), { wait: false })));
    // The answer continues during this write. If it fails, so does the attempt.
    this.run.spawn(() => this.run.flush().then(this.storeTurns));
  }

  /** Returns the chunks that answer the questions before a round. `ask` waits for them. */
  async unlessDeclined(
    round: number,
    questions: readonly Question[],
    ask: () => Promise<UIMessageChunk[]>,
  ): Promise<UIMessageChunk[]> {
    const { run } = this;
    if (!this.declines || !questions.some(({ isApproval }) => isApproval)) return ask();
    const decline = async (): Promise<UIMessageChunk[]> => {
      this.declining = (await run.receive(`decline/${round}`)).map(joinedOf);
      this.taken.push(...this.declining);
      return questions.map(({ id, chunkOf, declined }) =>
        run.answers.has(id) ? chunkOf(run.answers.get(id)) : declined,
      );
    };
    const chunks = await run.race([ask, decline]);
    await this.declinedBefore(round);
    return chunks;
  }

  private async take(next: NextStep): Promise<Joined[]> {
    const { round, step, responses } = next;
    const { run } = this;
    // The attempt calls no model any more.
    if (run.isEnding) return [];
    // A retry can begin with an open approval, even before its first round.
    const followsWait = step === 0 && (round > 0 || run.input.keptSteps !== undefined);
    const declining = followsWait && this.declines ? await this.declinedBefore(round) : [];
    const mayTake = !hasOpenCall(responses) && (await this.mayHaveMessages(next));
    const received = mayTake ? await run.receive(takeOf(round, step), { timeoutSeconds: 0 }) : [];
    const messages = [...declining, ...received.map(joinedOf)];
    this.taken.push(...messages);
    return messages;
  }

  /** A step without messages stores no take. In a replay, its output or its response shows that it had none. */
  private async mayHaveMessages({ round, step, isInOutput }: NextStep): Promise<boolean> {
    const stored = this.run.unreachedSteps;
    if (stored.includes(takeOf(round, step))) return true;
    if (isInOutput || stored.includes(responseOf(round, step))) return false;
    return (await this.run.hasQueuedRuns()) && !this.run.isEnding;
  }

  /** A replay that continues within a round skips the wait before it, so the messages of that wait are stored again. */
  private declinedBefore(round: number): Promise<Joined[]> {
    const name = `declined/${round}`;
    const messages =
      this.steps.get(name) ?? this.run.once(name, () => this.declining.splice(0), { checkpoint: true });
    this.steps.set(name, messages);
    return messages;
  }
}

/** A provider can return the result of its own tool in a later step, and refuses a user's message before that. */
function hasOpenCall(responses: readonly ModelMessage[]): boolean {
  const open = new Set<string>();
  for (const { content } of responses) {
    for (const part of typeof content === 'string' ? [] : content) {
      if (part.type === 'tool-call') open.add(part.toolCallId);
      if (part.type === 'tool-result') open.delete(part.toolCallId);
    }
  }
  return open.size > 0;
}
