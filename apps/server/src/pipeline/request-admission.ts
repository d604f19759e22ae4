import { type QueueOptions, Turns, type Work } from '#replication';
import { MemoryShares } from './memory-shares';
import type { ApiRequest } from './request';
import type { RouteRules } from './route';

// The time for parsing, validating and answering a request. The engine counts the work in the log and for pages itself.
const REQUEST_MS = 0.05;
const BYTE_MS = 0.000_004;
const VALUE_MS = 0.000_15;
const RESPONSE_BYTE_MS = 0.000_001;
/** The memory of a parsed value. For example, `{},` in an array has two marks and takes 64 bytes. */
const MARK_BYTES = 40;
/** A larger body is data, whatever its route. */
const URGENT_BYTES = 4_096;

/** The characters that precede each key, array and further value in JSON, and that begin each object. */
const MARKS = new Uint8Array(256);
for (const mark of '{[,:') MARKS[mark.charCodeAt(0)] = 1;

/**
 * Decides when a request gets memory and the event loop (docs/adr/0190-admission.md). A request first waits for its caller's
 * share of the memory, with its body unread, and then for a turn in which it is parsed and passed to its handler.
 */
export class RequestAdmission {
  private readonly memory: MemoryShares;
  private readonly turns: Turns;
  private readonly urgentTurns: Turns;

  constructor(memoryBytes: number, queues: QueueOptions) {
    this.memory = new MemoryShares(memoryBytes, queues);
    this.turns = new Turns('requests', queues);
    this.urgentTurns = new Turns('leases', queues);
  }

  /** Precedes the reading of a body of `bodyBytes`. Each call needs one of {@link leave}. */
  enter(request: ApiRequest, route: RouteRules, bodyBytes: number): Promise<void> | void {
    // An MCP request waits for the requests of its tool.
    const kind = route.isMcp ? 'mcp' : isUrgent(route, bodyBytes) ? 'urgent' : undefined;
    const seat = (request.seat = this.memory.enter(request.access, kind));
    if (bodyBytes > 0)
      return this.memory.reserve(seat, bodyBytes, REQUEST_MS + bodyBytes * BYTE_MS, this.turnToRead);
  }

  private readonly turnToRead = (work: Work): Promise<void> => this.turns.run(work, () => undefined);

  /** Calls `handle` in the turn of a request whose body is still bytes. */
  inTurn(request: ApiRequest, route: RouteRules, handle: () => Promise<void> | void): Promise<void> | void {
    const { seat } = request;
    const body = request.body as Uint8Array;
    // A call runs in the turn of its shared request.
    if (seat === undefined) return handle();
    const bytes = body.length;
    const marks = countMarks(body);
    const costMs =
      REQUEST_MS + bytes * BYTE_MS + marks * VALUE_MS + seat.share.responseBytes * RESPONSE_BYTE_MS;
    if (bytes > 0) this.memory.receive(seat, { bytes, valueBytes: marks * MARK_BYTES, costMs });
    const turns = isUrgent(route, bytes) ? this.urgentTurns : this.turns;
    return turns.pass(costMs) ? handle() : turns.run({ caller: seat.caller, costMs }, handle);
  }

  leave({ seat, responseBytes = 0, errorCode, bodySource }: ApiRequest): void {
    if (seat === undefined) return;
    seat.share.responseBytes = responseBytes;
    const leave = (): void => this.memory.leave(seat, errorCode === 'overloaded');
    if (seat.hasBody) bodySource.whenDropped(leave);
    else leave();
  }
}

const isUrgent = (route: RouteRules, bodyBytes: number): boolean =>
  route.isUrgent === true && bodyBytes <= URGENT_BYTES;

/** Marks within strings count too: the body of a stream or a call may be JSON whatever its type. */
function countMarks(body: Uint8Array): number {
  let marks = 0;
  for (let at = 0; at < body.length; at++) marks += MARKS[body[at] as number] as number;
  return marks;
}
