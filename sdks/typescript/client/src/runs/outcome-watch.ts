// Follows the answers, timers and children of a worker's runs. The server tags them with the listener of the claim.
import { randomId } from '../ids.js';
import type { Namespace } from '../namespace.js';
import type { Outcomes, StoredQuestion, StoredResult } from './routes.js';

interface StoredRun {
  readonly key: string;
  readonly answers?: readonly StoredQuestion[];
  readonly unanswered?: readonly StoredQuestion[];
}

export class OutcomeWatch {
  readonly listener = randomId();

  constructor(
    private readonly ns: Namespace,
    private readonly onOutcomes: (key: string, outcomes: Outcomes) => void,
  ) {}

  /** Begins with the stored outcomes, so it can start late and start again. */
  async follow(signal: AbortSignal): Promise<void> {
    const filter = { prefix: 'runs/', tags: { listener: this.listener } };
    for await (const event of this.ns.watch({ ...filter, initial: true, resync: 'continue', signal })) {
      if (event.type !== 'PUT') continue;
      const { id, type, body } = event.object;
      if (type === 'runs.result') {
        const [, , key = ''] = id.split('/');
        this.onOutcomes(key, { results: [Object(body) as StoredResult] });
      } else {
        const { key, answers = [], unanswered = [] } = Object(body) as StoredRun;
        // An SDK of 0.2 leaves the author in the object.
        const signed = answers.map((answer) => ({ by: event.object.by ?? null, ...answer }));
        this.onOutcomes(key, { questions: [...signed, ...unanswered] });
      }
    }
  }
}
