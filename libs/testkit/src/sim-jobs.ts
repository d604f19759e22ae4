import { setImmediate as nextTurn } from 'node:timers/promises';
import { Jobs } from '#replication';
import { SimClock } from './sim-clock';

/** The jobs of a test that has no node, on a clock that only the test advances. */
export class SimJobs extends Jobs {
  /** The logged failures. */
  readonly warnings: Error[];

  constructor(
    readonly simClock = new SimClock(),
    isDiskLow = (): boolean => false,
  ) {
    const warnings: Error[] = [];
    const onFatal = (error: Error): never => {
      throw error;
    };
    super({ clock: simClock, isDiskLow, onWarning: (_, error) => warnings.push(error), onFatal });
    this.warnings = warnings;
  }

  /** Advances the clock, ticks, and lets the passes run until they wait for something. */
  async advance(ms: number): Promise<void> {
    this.simClock.advance(ms);
    this.tick();
    await nextTurn();
  }
}
