import { type MemberId, type RowPlace, StateError } from '#contracts';
import { TouchedRows, exportPlaces, exportRows, readNamespace, type WriteSet } from '#state-machine';
import type { Clock } from '../../ports';
import { moved } from '../../errors';
import type { Replica } from '../../group/replica';
import type { RowResponse, RowRequest } from './row-request';

/** Size of one page of rows, which is one log entry in the new group. */
export const ROW_PAGE_BYTES = 262_144;
/** A copy without a request for this long is ended. It outlasts the break of a link that a move waits for. */
const IDLE_MS = 150_000;
/**
 * Maximum number of rows touched during a copy. More would take too much memory: the namespace is then copied frozen.
 */
const MOST_TOUCHED_ROWS = 1_000_000;

/** A copy of a namespace from a local replica while clients write to it. */
interface Copy {
  readonly from: MemberId;
  readonly request: Pick<RowRequest, 'ns' | 'generation' | 'attempt'>;
  readonly replica: Replica;
  readonly touched: TouchedRows;
  round: number;
  places: readonly RowPlace[];
  usedMs: number;
  /** Set if some of the writes were not recorded, so that the copy can't continue. */
  failure: StateError | undefined;
  end: () => void;
}

/**
 * Copies from this node's replicas that start before the namespace is frozen. The touched rows are only recorded in
 * memory, so a copy can only continue at the node and in the process where it started. Otherwise it starts again.
 */
export class RowCopies {
  private readonly copies = new Map<string, Copy>();

  constructor(private readonly clock: Pick<Clock, 'monotonicMs'>) {}

  /** Serves the stages `ahead`, `touched` and `last`. Throws if the copy can't continue here. */
  page(from: MemberId, replica: Replica, request: RowRequest): RowResponse {
    this.endIdle();
    const copy =
      request.stage === 'ahead' && request.after === undefined
        ? this.begin(from, replica, request)
        : this.known(from, replica, request);
    copy.usedMs = this.clock.monotonicMs();
    const { ns, stage, after } = request;
    if (stage === 'ahead') {
      const page = exportRows(replica.store, ns, after, ROW_PAGE_BYTES);
      return { ...page, commitSeq: replica.commitSeq, waiting: copy.touched.size, given: 0 };
    }
    return this.roundPage(copy, request);
  }

  private begin(from: MemberId, replica: Replica, request: RowRequest): Copy {
    const { ns, generation } = request;
    this.copies.get(ns)?.end();
    const ownership = replica.ownership.get(ns);
    const namespace = readNamespace(replica.store, ns);
    if (ownership?.generation === generation || !replica.ownership.mayRead(ns)) throw moved();
    if (namespace === undefined) throw onlyFrozen('The namespace has no rows.');
    const touched = new TouchedRows(namespace.number);
    const copy: Copy = {
      from,
      request,
      replica,
      touched,
      round: 0,
      places: [],
      usedMs: 0,
      failure: undefined,
      end: () => undefined,
    };
    const stop = replica.follow({
      wrote: (writes: WriteSet) => {
        touched.wrote(writes);
        if (touched.size > MOST_TOUCHED_ROWS) lose(onlyFrozen('Too many rows were written during the copy.'));
      },
      lost: () => lose(),
    });
    const lose = (failure = moved()): void => {
      copy.failure = failure;
      stop();
      touched.take();
    };
    copy.end = () => {
      lose();
      if (this.copies.get(ns) === copy) this.copies.delete(ns);
    };
    this.copies.set(ns, copy);
    return copy;
  }

  private known(from: MemberId, replica: Replica, { ns, generation, attempt }: RowRequest): Copy {
    const copy = this.copies.get(ns);
    const isOf =
      copy?.from === from &&
      copy.replica === replica &&
      // A fork replaces all rows of an empty namespace.
      copy.touched.number === readNamespace(replica.store, ns)?.number &&
      copy.request.generation === generation &&
      copy.request.attempt === attempt;
    if (!isOf || !replica.ownership.mayRead(ns)) throw moved();
    if (copy.failure !== undefined) throw copy.failure;
    return copy;
  }

  /** A repeated round has the same keys. Its values may be newer, and the next round then sends them again. */
  private roundPage(copy: Copy, { ns, stage, generation, round, given }: RowRequest): RowResponse {
    const { replica, touched } = copy;
    if (stage === 'last') {
      const ownership = replica.ownership.get(ns);
      if (ownership?.state !== 'frozen' || ownership.generation !== generation) throw moved();
    }
    if (round === copy.round + 1) {
      copy.round = round;
      copy.places = touched.take();
    }
    if (round !== copy.round || given > copy.places.length) throw moved();
    const page = exportPlaces(replica.store, ns, copy.places, { from: given, maxBytes: ROW_PAGE_BYTES });
    const { commitSeq } = replica;
    return { rows: page.rows, next: undefined, commitSeq, waiting: touched.size, given: page.next };
  }

  private endIdle(): void {
    const idleSinceMs = this.clock.monotonicMs() - IDLE_MS;
    for (const copy of this.copies.values()) if (copy.usedMs < idleSinceMs) copy.end();
  }
}

function onlyFrozen(detail: string): StateError {
  return new StateError('precondition_failed', detail);
}

/** Whether a replica has reported that the namespace can't be copied while clients write. */
export function needsFreeze(error: StateError): boolean {
  return error.code === 'precondition_failed';
}
