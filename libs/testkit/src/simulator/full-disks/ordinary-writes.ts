import { StateError } from '#contracts';
import { HistoryRecorder } from '../../linearizability/history';
import type { ObjectInput, ObjectOutput } from '../../linearizability/models/object-model';
import { ClientTally } from '../caller';
import { Client } from '../client';
import { probeWrite } from '../decided-history';
import { SimulationFailure } from '../failure';
import { checkObjects } from '../final-judgement';
import { PatientCaller } from '../patient-caller';
import type { SeededStream } from '../random';
import { OBJECTS, type World } from '../world';

const CLIENT_THINKS_MS = 400;
const PROBE_EVERY_MS = 500;
/** A crashed node is back, and every group has a leader, long before this many probes in a row have failed. */
const MOST_FAILURES = 10;

/** A client whose results must be linearizable, and small puts that must succeed while the disks have room for them. */
export class OrdinaryWrites {
  /** False while another program fills the disks. */
  mustSucceed = true;
  private readonly tally = new ClientTally();
  private readonly recorder = new HistoryRecorder<ObjectInput, ObjectOutput>();

  constructor(
    private readonly world: World,
    private readonly random: SeededStream,
  ) {}

  start(): void {
    const { world, tally, recorder } = this;
    const random = this.random.fork('client');
    new Client({ name: 'client', world, random, recorder, tally, thinkMs: CLIENT_THINKS_MS }).start();
    this.probe().catch((error: unknown) => world.broken(error));
  }

  judge(): 'linearizable' | 'unknown' {
    return checkObjects(this.recorder.history().filter((_, handle) => !this.tally.withoutEffect.has(handle)));
  }

  private async probe(): Promise<never> {
    const caller = new PatientCaller(this.world, this.random.fork('probes'), 'probe');
    for (let failures = 0; ;) {
      await caller.pause(PROBE_EVERY_MS);
      const response = await caller.once('put', (engine, limit) =>
        engine.write(probeWrite(OBJECTS, 0), limit),
      );
      if (!(response instanceof StateError) || !this.mustSucceed) failures = 0;
      else if (response.code === 'storage_full' || ++failures > MOST_FAILURES)
        throw new SimulationFailure(`ordinary writes fail although they fit: ${response.message}`);
    }
  }
}
