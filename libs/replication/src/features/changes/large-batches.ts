import type { ChangesPage, Steps } from '#state-machine';
import type { PageRequest } from '#watch';
import type { PageTurns } from '../../group/page-turns';

type Page = ChangesPage | undefined;

/**
 * Finishes the pages whose batch is too large for one turn of the event loop. A batch can take 64 MiB with the objects that
 * it replaced, so they are read one at a time, and watchers that wait for the same page share it.
 */
export class LargeBatches {
  private readonly reading = new Map<string, Promise<Page>>();
  private last: Promise<unknown> = Promise.resolve();

  /** `isOpen` says whether the replica still has its state. */
  constructor(
    private readonly isOpen: () => boolean,
    private readonly turns: Pick<PageTurns, 'read'>,
  ) {}

  pending(request: PageRequest): Promise<Page> | undefined {
    return this.reading.size === 0 ? undefined : this.reading.get(keyOf(request));
  }

  finish(request: PageRequest, steps: Steps<Page>): Promise<Page> {
    const key = keyOf(request);
    const page = this.last.then(() => this.run(request.ns, steps)).finally(() => this.reading.delete(key));
    this.reading.set(key, page);
    this.last = page.then(ignore, ignore);
    return page;
  }

  private async run(ns: string, steps: Steps<Page>): Promise<Page> {
    for (;;) {
      const step = await this.turns.read({ ns }, Infinity, () => (this.isOpen() ? steps.next() : undefined));
      if (step === undefined) return undefined;
      if (step.done) return step.value;
    }
  }
}

function keyOf({ ns, from, detail }: PageRequest): string {
  return `${ns} ${from} ${detail}`;
}

function ignore(): void {}
