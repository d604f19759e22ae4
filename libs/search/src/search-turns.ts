import { type Caller, type QueueOptions, WaitingRoom } from '#replication';
import { Lanes } from './lanes';

/** The time for the simplest search. */
const SEARCH_MS = 0.1;
/** Each running search keeps objects in memory. */
const RUNNING_SEARCHES = 4;

/** Runs the searches of one namespace one after another, so that namespaces take turns in the thread. */
export class SearchTurns {
  /** The namespaces with a running search. */
  private readonly rooms = new Map<string, WaitingRoom>();
  private readonly lanes = new Lanes(RUNNING_SEARCHES);

  constructor(private readonly queues: QueueOptions) {}

  run<Result>(caller: Caller, search: () => Promise<Result>): Promise<Result> {
    const isIdle = !this.rooms.has(caller.ns);
    const room = this.rooms.get(caller.ns) ?? new WaitingRoom('search', this.queues);
    this.rooms.set(caller.ns, room);
    const result = room.wait({ caller, costMs: SEARCH_MS }, async () => {
      const startMs = performance.now();
      try {
        return await this.lanes.run(search);
      } finally {
        room.charge(caller, performance.now() - startMs);
        if (room.next === undefined) this.rooms.delete(caller.ns);
        else room.startNext();
      }
    });
    if (isIdle) room.startNext();
    return result;
  }
}
