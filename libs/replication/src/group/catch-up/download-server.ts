import { ByteWriter, CodecError } from '#codec';
import { type MemberId, StateError } from '#contracts';
import type { Clock, Network } from '../../ports';
import { ByteQueue } from './byte-queue';
import { decodeRangeRequest, PAGE_HEADER_BYTES, type RangeRequest } from './range-request';

/** The pages of one download. */
export interface PageSource {
  readonly pages: Iterator<Uint8Array, void>;
  /** Called while the download continues, also if it needs no further page for a long time. */
  keepOpen?(): void;
}

type OpenSource = (from: MemberId, firstRequest: Uint8Array) => PageSource;

export interface DownloadServerOptions {
  readonly clock: Clock;
  readonly network: Pick<Network, 'connected'>;
  /** A download ends after this time without a request, or after `resumeMs` if its receiver is disconnected. */
  readonly idleMs: number;
  readonly resumeMs: number;
}

interface Served {
  readonly to: MemberId;
  readonly source: PageSource;
  readonly bytes: ByteQueue;
  state: 'open' | 'complete' | 'closed';
  /** Stays rejected after a failure, which must not look like the end of the pages. */
  reading?: Promise<void> | undefined;
  requestedMs: number;
  keptMs: number;
}

/** Limits the memory of a download, whatever its receiver requests. */
const MOST_UNCONFIRMED_BYTES = 8_388_608;

/** The sending side of downloads. It keeps the bytes that the receiver has not confirmed, so a broken link loses none. */
export class DownloadServer {
  private readonly sources = new Map<number, OpenSource>();
  private readonly downloads = new Map<string, Served>();

  constructor(private readonly options: DownloadServerOptions) {}

  /** Serves the pages of a `PeerKind`. The source must check that the receiver may have each page. */
  register(kind: number, open: OpenSource): void {
    this.sources.set(kind, open);
  }

  /** Rejects with `conflict` if the download can't continue, and with the errors of its source. */
  async serve(from: MemberId, body: Uint8Array): Promise<Uint8Array> {
    const request = decodeRangeRequest(body);
    const { received, offset, length } = request;
    const key = `${from}/${request.download}`;
    const served = this.downloads.get(key) ?? this.open(from, request);
    this.downloads.set(key, served);
    if (length === 0) {
      // The entry stays, so that a delayed first request doesn't open its source again.
      close(served);
      return new Uint8Array(0);
    }
    if (offset + length - Math.min(received, served.bytes.end) > MOST_UNCONFIRMED_BYTES) throw closed();
    served.requestedMs = this.options.clock.monotonicMs();
    this.keep(served);
    served.bytes.dropBefore(received);
    while (served.state === 'open' && served.bytes.end < offset + length)
      await (served.reading ??= this.readPage(served));
    if (served.state === 'closed' || offset < served.bytes.start) throw closed();
    return served.bytes.read(offset, length);
  }

  tick(): void {
    const { clock, network, idleMs, resumeMs } = this.options;
    const nowMs = clock.monotonicMs();
    for (const [key, served] of this.downloads) {
      if (!network.connected(served.to) && nowMs - served.requestedMs < resumeMs) this.keep(served);
      if (nowMs - served.keptMs <= idleMs) continue;
      close(served);
      this.downloads.delete(key);
    }
  }

  stop(): void {
    this.downloads.forEach(close);
  }

  private open(to: MemberId, { kind, first, offset, length }: RangeRequest): Served {
    if (offset > 0 || length === 0) throw closed();
    const source = this.sources.get(kind)?.(to, first);
    if (source === undefined) throw new CodecError(`a download of the unknown kind ${kind}`);
    return { to, source, bytes: new ByteQueue(), state: 'open', requestedMs: 0, keptMs: 0 };
  }

  private keep(served: Served): void {
    if (served.state === 'closed') return;
    served.keptMs = this.options.clock.monotonicMs();
    served.source.keepOpen?.();
  }

  /** Reads one page in a turn of its own, because many requests can arrive at once. */
  private async readPage(served: Served): Promise<void> {
    await new Promise<void>((resolve) => this.options.clock.soon(resolve));
    if (served.state !== 'open') return;
    const page = served.source.pages.next();
    served.reading = undefined;
    if (page.done === true) {
      served.state = 'complete';
      return;
    }
    const header = new ByteWriter(PAGE_HEADER_BYTES);
    header.u32(page.value.length);
    served.bytes.push(header.finish());
    served.bytes.push(page.value);
  }
}

function close(served: Served): void {
  served.state = 'closed';
  served.bytes.dropBefore(Infinity);
  served.source.pages.return?.();
}

function closed(): StateError {
  return new StateError('conflict', 'The download was closed; start it again.');
}
