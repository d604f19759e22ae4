import { type GroupId, type MemberId, StateError } from '#contracts';
import type { StateReader } from '#state-machine';
import type { Clock, Network, RowMeter, StateStores, StoredSize } from '../../ports';
import { decodeBody, encodeBody } from '../../protocol/json-bodies';
import { PeerKind } from '../../protocol/peer-kinds';
import type { Driver } from '../driver';
import { type CopySource, type Pages, pagesOf } from './measured-rows';

export interface MeasuredSize extends StoredSize {
  /** The size of the uncompressed pages that carry the copy. */
  readonly sentBytes: number;
}

export interface CopySizesOptions {
  readonly member: MemberId;
  readonly driver: Pick<Driver, 'get'>;
  readonly stores: Pick<StateStores, 'meter'>;
  readonly network: Pick<Network, 'connected' | 'request'>;
  readonly clock: Clock;
}

/** The size of a copy from nodes of older releases, which measure nothing. It reserves its room while it runs. */
const UNKNOWN_SIZE: MeasuredSize = { bytes: 0, compactionBytes: 0, sentBytes: 0 };

const SIZE_FIELDS = { bytes: 'number', compactionBytes: 'number', sentBytes: 'number' } as const;
const REQUEST_TIMEOUT_MS = 5_000;
/** A size is reused for this multiple of the time that measuring it took, so that a waiting copy costs little. */
const REUSE_FACTOR = 20;

/**
 * Measures the data of a copy at a node that holds it. The size of a state's files is a poor estimate: it includes
 * deleted rows, and says nothing about one namespace.
 */
export class CopySizes {
  private readonly measured = new Map<string, { readonly size: Promise<MeasuredSize>; untilMs: number }>();
  private isStopped = false;

  constructor(private readonly options: CopySizesOptions) {}

  /**
   * Asks the first of these members that can measure the source. Rejects with `timeout` while that takes long: the
   * member continues, and a later call gets its result.
   */
  async of(request: CopySource, holders: readonly MemberId[]): Promise<MeasuredSize> {
    const { member, network } = this.options;
    const remote = holders.filter((holder) => holder !== member && network.connected(holder));
    for (const holder of holders.includes(member) ? [member, ...remote] : remote) {
      try {
        return await (holder === member ? this.measure(request) : this.ask(holder, request));
      } catch (error) {
        if (!(error instanceof StateError) || error.code === 'timeout') throw error;
      }
    }
    return UNKNOWN_SIZE;
  }

  /** Measures pages that are read from this node's state of a group. Calls with the same name share a recent result. */
  async ofPages(
    group: GroupId,
    name: string,
    read: (state: () => StateReader) => Pages,
  ): Promise<MeasuredSize> {
    const { clock } = this.options;
    const startMs = clock.monotonicMs();
    for (const [key, { untilMs }] of this.measured) if (untilMs <= startMs) this.measured.delete(key);
    const key = `${group} ${name}`;
    const known = this.measured.get(key);
    if (known !== undefined) return known.size;
    const begun = { size: this.scan(read(() => this.stateOf(group))), untilMs: Infinity };
    this.measured.set(key, begun);
    try {
      const size = await begun.size;
      begun.untilMs = startMs + REUSE_FACTOR * (clock.monotonicMs() - startMs);
      return size;
    } catch (error) {
      this.measured.delete(key);
      throw error;
    }
  }

  async serve(body: Uint8Array): Promise<Uint8Array> {
    return encodeBody(await this.measure(decodeBody<CopySource>(body, { group: 'number' })));
  }

  stop(): void {
    this.isStopped = true;
  }

  private async ask(holder: MemberId, request: CopySource): Promise<MeasuredSize> {
    const options = { timeoutMs: REQUEST_TIMEOUT_MS };
    const body = await this.options.network.request(holder, PeerKind.copySize, encodeBody(request), options);
    return decodeBody<MeasuredSize>(body, SIZE_FIELDS);
  }

  private async measure({ group, ns, seq, isBound }: CopySource): Promise<MeasuredSize> {
    const { stores } = this.options;
    if (isBound === true && ns === undefined) {
      const bytes = this.stateOf(group).bytes();
      return { bytes, compactionBytes: stores.meter === undefined ? 0 : bytes, sentBytes: 0 };
    }
    const source = { group, ns, seq, isBound };
    return this.ofPages(group, JSON.stringify([ns, seq, isBound === true]), (state) =>
      pagesOf(state, source),
    );
  }

  private async scan(pages: Pages): Promise<MeasuredSize> {
    const meter = meterOf(this.options.stores);
    let sentBytes = 0;
    let page = pages.next();
    for (; page.done !== true; page = pages.next()) {
      for (const [key, value] of page.value.rows) meter.add(key, value);
      sentBytes += page.value.sentBytes;
      await new Promise<void>((resolve) => this.options.clock.soon(resolve));
    }
    // The rows that were read don't show how well the others compress.
    const unreadBytes = page.value;
    const { bytes, compactionBytes } = meter.size();
    return {
      bytes: bytes + unreadBytes,
      compactionBytes: compactionBytes + unreadBytes,
      sentBytes: sentBytes + unreadBytes,
    };
  }

  private stateOf(group: GroupId): StateReader & { bytes(): number } {
    const replica = this.options.driver.get(group);
    if (replica?.hasBegun === true && !this.isStopped) return replica.store;
    throw new StateError('not_ready', 'This node has no state of the group to measure.');
  }
}

function meterOf(stores: Pick<StateStores, 'meter'>): RowMeter {
  let bytes = 0;
  const uncompressed: RowMeter = {
    add: (key, value) => void (bytes += key.length + value.length),
    size: () => ({ bytes, compactionBytes: 0 }),
  };
  return stores.meter?.() ?? uncompressed;
}
