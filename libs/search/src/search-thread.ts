import { createRequire } from 'node:module';
import { setFlagsFromString } from 'node:v8';
import { Worker } from 'node:worker_threads';
import { StateError } from '#contracts';
import type { IndexStoreOptions, Problem } from './index-store';
import type { Indexes } from './indexes';

type Method = Exclude<keyof Indexes, 'store'>;

export type ThreadCall = {
  [Name in Method]: { readonly method: Name; readonly args: Parameters<Indexes[Name]> };
}[Method];

export interface ThreadResponse {
  readonly result?: unknown;
  readonly rejection?: ConstructorParameters<typeof StateError>;
  readonly problems: readonly Problem[];
  readonly bytes: number;
}

export interface ThreadObserver {
  onProblem(problem: Problem): void;
  /** The thread has failed during this call. The next call starts a new thread, which has no index. */
  onLost(error: NodeJS.ErrnoException, call: ThreadCall | undefined): void;
}

const SEMI_SPACE_MIB = 4;
/** Heap for the page, the merge or the searches in progress. */
const WORKING_MIB = 96;

const ENDED: ThreadResponse = {
  rejection: ['not_ready', 'The search indexes of this node are restarting; try again.', { retry_after: 1 }],
  problems: [],
  bytes: 0,
};

/** Runs {@link Indexes} in a worker thread, so that no search delays writes or heartbeats. The first call starts it. */
export class SearchThread {
  /** Estimated memory of the indexes. */
  bytes = 0;
  private worker: Worker | undefined;
  /** The thread responds in the order of the calls. */
  private readonly waiting: { call: ThreadCall; resolve: (response: ThreadResponse) => void }[] = [];
  private isStopped = false;

  constructor(
    private readonly options: IndexStoreOptions,
    private readonly observer: ThreadObserver,
  ) {}

  get isRunning(): boolean {
    return this.worker !== undefined;
  }

  async call<Name extends Method>(
    method: Name,
    ...args: Parameters<Indexes[Name]>
  ): Promise<ReturnType<Indexes[Name]>> {
    if (this.isStopped) throw new StateError('draining', 'This node is shutting down; use another one.');
    const call = { method, args } as ThreadCall;
    this.worker ??= this.start();
    this.worker.postMessage({ keptBytes: this.options.keptBytes(), ...call });
    const { result, rejection } = await new Promise<ThreadResponse>((resolve) =>
      this.waiting.push({ call, resolve }),
    );
    if (rejection !== undefined) throw new StateError(...rejection);
    return result as ReturnType<Indexes[Name]>;
  }

  stop(): Promise<void> {
    this.isStopped = true;
    return this.end();
  }

  private async end(): Promise<void> {
    const { worker } = this;
    this.worker = undefined;
    this.bytes = 0;
    worker?.removeAllListeners('message');
    for (const { resolve } of this.waiting.splice(0)) resolve(ENDED);
    await worker?.terminate();
  }

  private start(): Worker {
    const { folder, memoryBytes } = this.options;
    // The flag of the main thread would override `resourceLimits`. While indexing 10,000 texts, this thread's heap would
    // then grow to 102 MiB instead of 61 (Node 24). V8 reads the flag once for each thread.
    setFlagsFromString(`--max-semi-space-size=${SEMI_SPACE_MIB}`);
    const worker = new Worker(createRequire(__filename).resolve('#search-worker'), {
      workerData: { folder, memoryBytes },
      // Without a limit, garbage grows to three times the size of the drafts.
      resourceLimits: { maxOldGenerationSizeMb: memoryBytes / 2 / 1_048_576 + WORKING_MIB },
    });
    worker.on('message', (response: ThreadResponse) => {
      this.bytes = response.bytes;
      this.waiting.shift()?.resolve(response);
      for (const problem of response.problems) this.observer.onProblem(problem);
    });
    worker.on('error', (error) => {
      const call = this.waiting[0]?.call;
      void this.end();
      this.observer.onLost(error, call);
    });
    return worker;
  }
}
