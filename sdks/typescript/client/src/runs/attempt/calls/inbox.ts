// `run.receive`: waits until messages are queued behind the run, and takes them; see docs/adr/0285.
//
// The wait is a sleep, so it can lose a race. The take follows only when the replay machine has delivered that sleep, and the
// machine delivers no other outcome until the handler has the messages. So no call of the context overtakes a take.
import { apiError } from '../../../errors.js';
import type { ReceiveOptions } from '../../context.js';
import type { Take } from '../../protocol/outbox.js';
import { checkedDelay, checkedName, type RunMessage } from '../../run.js';
import { placeOf } from '../journal.js';
import type { AttemptParts } from '../parts.js';
import { ReceiveRounds } from './receive-rounds.js';
import type { Waits } from './waits.js';

/** The outcome of a round's wait. */
interface Announcement {
  readonly messages: boolean;
  readonly left_seconds?: number | null;
}

/** Whether a call of `receive` only takes the messages that are there. */
export const isImmediate = (timeoutSeconds: number | undefined): boolean =>
  typeof timeoutSeconds === 'number' && timeoutSeconds <= 0;

export class Inbox {
  /** The takes whose messages have arrived after the handler has returned. */
  private readonly unreadTakes: string[] = [];
  private rounds: ReceiveRounds | undefined;

  constructor(
    private readonly parts: AttemptParts,
    private readonly waits: Waits,
    private readonly hasReturned: () => boolean,
  ) {}

  /** The field of the run's end with which the server queues those messages again. Older servers refuse it. */
  get unread(): { readonly unread?: readonly string[] } {
    return this.unreadTakes.length > 0 ? { unread: this.unreadTakes } : {};
  }

  /** The rounds of a call share its number, by which a race closes the current one. */
  async receive(id: number, name: string, options: ReceiveOptions = {}): Promise<RunMessage[]> {
    const { claimed, driver, journal } = this.parts;
    checkedName('name of a wait for messages', name);
    const topic = options.topic === undefined ? undefined : checkedName('topic', options.topic);
    let seconds = checkedDelay('timeoutSeconds', options.timeoutSeconds);
    if (!claimed.can_receive) {
      const detail = 'this cluster has no messages; upgrade all its nodes, or check run.canReceive first';
      throw apiError({ status: 503, code: 'not_ready', detail });
    }
    const { lane, task } = driver.position;
    const scope = `${driver.scopes.effects.at(-1)?.name ?? ''}${task === undefined ? '' : `\n${task}`}`;
    this.rounds ??= new ReceiveRounds(journal, this.waits.rounds);
    for (;;) {
      const round = this.rounds.begin(lane, { scope, name, topic }, seconds);
      const take = { name: round.name, topic };
      try {
        const announcement = await this.waitFor(id, name, take, seconds);
        if (announcement?.messages === false) return [];
        const messages = await this.take(id, take);
        if (messages.length > 0 || !this.rounds.continuesAfter(round, !isImmediate(seconds))) return messages;
        // The announced messages were stopped, or another branch has taken them.
        if (announcement && !isImmediate(seconds)) seconds = announcement.left_seconds ?? undefined;
      } catch (error) {
        round.close();
        throw error;
      }
    }
  }

  /** Resolves when a round may take. Without time to wait, it needs no request, but still waits for its turn among the calls. */
  private async waitFor(
    id: number,
    callName: string,
    take: Take,
    seconds: number | undefined,
  ): Promise<Announcement | undefined> {
    const { driver, journal, output } = this.parts;
    const place = placeOf('sleep', take.name);
    const taken = journal.results.get(placeOf('messages', take.name));
    if (taken) driver.send({ type: 'outcome', place, order: taken.order });
    if (isImmediate(seconds)) {
      const { lane, rule, task } = driver.position;
      journal.reach(place, driver.scopes.effects);
      await driver.call({ id, kind: 'sleep', name: callName, place, lane, rule, task }, () =>
        Promise.resolve(driver.send({ type: 'finish', id, outcome: { place } })),
      );
      if (output.reach(place)) output.passLastWait(place);
    } else {
      await this.waits.untilMessages(id, callName, { type: 'receive', ...take, seconds });
    }
    // Even an immediate call can have one: in an earlier attempt, a timeout such as `due - now` was positive.
    const announcement = journal.results.get(place)?.value as Announcement | undefined;
    // The timeout of a closed round can arrive after an immediate call has used that round.
    return taken && announcement?.messages === false ? undefined : announcement;
  }

  private async take(id: number, take: Take): Promise<RunMessage[]> {
    const { driver, journal, reports } = this.parts;
    const place = placeOf('messages', take.name);
    journal.reach(place, driver.scopes.effects);
    const stored = journal.results.get(place);
    if (stored) return reports.asStored(stored.value as RunMessage[]);
    const messages = await driver.take(id, () => this.request(id, take));
    // The handler of a stopped run can still save the messages that it has taken.
    if (messages.length === 0) driver.throwIfInterrupted();
    // The handler gets a copy, because another try of its step needs the same value.
    return reports.asStored(messages);
  }

  private async request(id: number, take: Take): Promise<RunMessage[]> {
    const { driver, journal, reports } = this.parts;
    const { lastId } = driver;
    const [, messages] = await Promise.all([journal.save(), reports.takeMessages(take)]);
    journal.results.set(placeOf('messages', take.name), {
      name: take.name,
      kind: 'messages',
      value: messages,
    });
    journal.noteNews();
    if (messages.length > 0 && this.hasReturned()) this.onOvertaken(id, take, driver.lastId > lastId);
    return messages;
  }

  /** The handler has returned during a take. A replay gets the messages at once, but that could change its later calls. */
  private onOvertaken(id: number, { name }: Take, hasCalledSince: boolean): void {
    if (hasCalledSince) this.unreadTakes.push(name);
    else this.parts.driver.send({ type: 'repeat', id });
  }
}
