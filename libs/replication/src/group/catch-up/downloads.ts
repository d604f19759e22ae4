import { ByteReader, CodecError } from '#codec';
import { type MemberId, StateError } from '#contracts';
import type { Clock, Network, Random } from '../../ports';
import { DOWNLOADS_LEVEL } from '../../protocol/levels';
import { PeerKind } from '../../protocol/peer-kinds';
import { ByteQueue } from './byte-queue';
import { encodeRangeRequest, PAGE_HEADER_BYTES } from './range-request';
import { TransferWindow } from './transfer-window';

export interface DownloadsOptions {
  readonly network: Pick<Network, 'request' | 'flush'>;
  readonly clock: Clock;
  readonly random: Random;
  readonly commandLevel: () => number;
  /** The most bytes that one request asks for. */
  readonly rangeBytes: number;
  readonly timeoutMs: number;
  /** The longest break of a link after which a transfer resumes. */
  readonly resumeMs: number;
}

export interface DownloadJob {
  readonly from: MemberId;
  readonly kind: PeerKind;
  /** Whether to try again after the link has failed this many times in a row. */
  readonly retries: (failures: number) => boolean;
}

/** The downloads from one node share a window. */
interface Link {
  readonly window: TransferWindow;
  downloads: number;
}

const MOST_RANGES = 16;
/** A window is requested in this many ranges, so that the link stays busy while one of them is processed. */
const RANGES_PER_WINDOW = 8;
const LEAST_RANGE_BYTES = 4_096;
const RETRY_MS = 200;
const NO_BYTES = new Uint8Array(0);

/** Fetches series of pages from other nodes: the chunks of a state, or the rows of a moving namespace. */
export class Downloads {
  private readonly links = new Map<MemberId, Link>();

  constructor(private readonly options: DownloadsOptions) {}

  get resumeMs(): number {
    return this.options.resumeMs;
  }

  /** The caller must close the download. */
  open(job: DownloadJob): Download {
    const link = this.links.get(job.from) ?? { window: this.newWindow(), downloads: 0 };
    this.links.set(job.from, link);
    return new Download(this.options, job, link);
  }

  newWindow(): TransferWindow {
    return new TransferWindow(this.options.clock, MOST_RANGES * this.options.rangeBytes);
  }
}

/** Whether a request has failed on its way, and was not refused by its receiver. */
export function isLinkFailure(error: unknown): boolean {
  return error instanceof StateError && ['timeout', 'no_leader', 'overloaded'].includes(error.code);
}

/** One series of pages. It requests ranges of bytes ahead of its reader, and holds at most a window and a page. */
export class Download {
  private readonly id: number;
  /** False while a node of the cluster only serves single pages. */
  readonly hasRanges: boolean;
  private readonly bytes = new ByteQueue();
  private ranges: Promise<Uint8Array>[] = [];
  private requestedTo = 0;
  private readTo = 0;

  constructor(
    private readonly options: DownloadsOptions,
    readonly job: DownloadJob,
    private readonly link: Link,
  ) {
    // A counter would repeat the ids of this node's previous process.
    this.id = options.random.below(2 ** 24) * 2 ** 24 + options.random.below(2 ** 24);
    this.hasRanges = options.commandLevel() >= DOWNLOADS_LEVEL;
    link.downloads += 1;
  }

  /** Returns the next page. `request` must ask for exactly that page: nodes of 0.3 need a request for each one. */
  async page(request: Uint8Array): Promise<Uint8Array> {
    const { clock, timeoutMs } = this.options;
    // A whole page takes longer than a range, whose size follows the speed of the link.
    if (!this.hasRanges) return this.retrying(() => this.send(this.job.kind, request, 2 * timeoutMs));
    // Many pages may have arrived, and storing them all in one turn would delay heartbeats.
    await new Promise<void>((resolve) => clock.soon(resolve));
    const length = new ByteReader(await this.read(PAGE_HEADER_BYTES, request)).u32();
    return this.read(length, request);
  }

  close(): void {
    this.link.downloads -= 1;
    if (this.hasRanges) this.sendRange(0, NO_BYTES).catch(() => undefined);
  }

  private async read(length: number, request: Uint8Array): Promise<Uint8Array> {
    while (this.bytes.end < this.readTo + length) await this.retrying(() => this.receiveRange(request));
    const bytes = this.bytes.read(this.readTo, length);
    this.readTo += length;
    this.bytes.dropBefore(this.readTo);
    return bytes;
  }

  private async receiveRange(request: Uint8Array): Promise<void> {
    // The first range opens the download, so no other one may overtake it.
    if (this.bytes.end === 0) this.requestRange(this.shareBytes, request);
    else this.fillWindow();
    try {
      const range = await this.ranges.shift();
      if (!range?.length) throw new CodecError('a download has ended before its last page');
      this.bytes.push(range);
    } catch (error) {
      this.ranges = [];
      this.requestedTo = this.bytes.end;
      if (isLinkFailure(error)) this.link.window.reset();
      throw error;
    }
  }

  private get shareBytes(): number {
    return this.link.window.bytes / this.link.downloads;
  }

  private fillWindow(): void {
    const { shareBytes } = this;
    while (this.requestedTo - this.bytes.end < shareBytes)
      this.requestRange(shareBytes / RANGES_PER_WINDOW, NO_BYTES);
    this.options.network.flush?.();
  }

  private requestRange(wantedBytes: number, first: Uint8Array): void {
    const length = Math.min(this.options.rangeBytes, Math.max(LEAST_RANGE_BYTES, Math.ceil(wantedBytes)));
    const end = this.link.window.begin(length);
    const range = this.sendRange(length, first);
    range.then(
      (bytes) => end(bytes.length === length),
      () => end(false),
    );
    this.ranges.push(range);
    this.requestedTo += length;
  }

  private sendRange(length: number, first: Uint8Array): Promise<Uint8Array> {
    const { id: download, requestedTo: offset, bytes, job } = this;
    const body = encodeRangeRequest({ download, received: bytes.end, offset, length, kind: job.kind, first });
    return this.send(PeerKind.downloadRange, body, this.options.timeoutMs);
  }

  private send(kind: PeerKind, body: Uint8Array, timeoutMs: number): Promise<Uint8Array> {
    return this.options.network.request(this.job.from, kind, body, { timeoutMs, lane: 'bulk' });
  }

  private async retrying<Result>(attempt: () => Promise<Result>): Promise<Result> {
    const { clock, resumeMs } = this.options;
    const deadlineMs = clock.monotonicMs() + resumeMs;
    for (let failures = 1; ; failures++) {
      try {
        return await attempt();
      } catch (error) {
        if (!isLinkFailure(error) || clock.monotonicMs() >= deadlineMs || !this.job.retries(failures))
          throw error;
      }
      await new Promise<void>((resolve) => clock.after(RETRY_MS, resolve));
    }
  }
}
