import { LIMITS, type Operation } from '#contracts';
import { SimulationFailure } from '../failure';
import type { PatientCaller } from '../patient-caller';
import type { SeededStream } from '../random';
import { parsed } from '../run-client';

const FIELDS = ['a', 'b', 'c', 'd', 'e', 'f'];
const FIELD_LENGTH = 160;
const OBJECTS_PER_WRITE = 10;
/** A copy then takes several times the room that a node keeps for ordinary writes, and a move has several pages. */
const WRITES = { least: 25, most: 45 };

/** The JSON paths of all fields of the objects. */
export const BULK_PATHS = FIELDS.map((field) => `$.${field}`);

/** Objects of about 1 kB to copy. They are random, so that a snapshot can hardly compress them. */
export class BulkData {
  private readonly bodies = new Map<string, string>();

  constructor(
    private readonly caller: PatientCaller,
    private readonly random: SeededStream,
  ) {}

  /** Adds objects to a namespace, in this many writes. */
  async write(ns: string, writes = this.random.between(WRITES.least, WRITES.most)): Promise<void> {
    for (let count = 0; count < writes; count++) {
      const operations = Array.from({ length: OBJECTS_PER_WRITE }, () => this.newPut());
      await this.caller.untilDone(`fill ${ns}`, (engine, limit) =>
        engine.write({ kind: 'write', ns, operations }, limit),
      );
    }
  }

  /** Stops expecting an object. */
  forget(id: string): void {
    this.bodies.delete(id);
  }

  /** Throws unless a namespace has exactly the written objects. */
  async check(ns: string): Promise<void> {
    const { outcome } = await this.caller.untilDone(`list ${ns}`, (engine, limit) =>
      engine.read(
        { kind: 'list', ns, prefix: '', limit: LIMITS.pageRows },
        { consistency: { kind: 'linearizable' }, ...limit },
      ),
    );
    const objects = outcome.kind === 'page' ? outcome.objects : [];
    const intact = objects
      .map((json) => parsed<{ id: string; body: unknown }>(json))
      .filter(({ id, body }) => this.bodies.get(id) === JSON.stringify(body));
    if (intact.length === objects.length && intact.length === this.bodies.size) return;
    throw new SimulationFailure(
      `${ns} has ${objects.length} objects instead of ${this.bodies.size}, and ${intact.length} are intact`,
    );
  }

  private newPut(): Operation {
    const id = `object-${this.bodies.size}`;
    const bodyJson = JSON.stringify(Object.fromEntries(FIELDS.map((field) => [field, this.newText()])));
    this.bodies.set(id, bodyJson);
    return { op: 'put', id, type: 'bulk', bodyJson, tags: {}, parents: [] };
  }

  private newText(): string {
    const bytes = Array.from({ length: (FIELD_LENGTH * 3) / 4 }, () => this.random.below(256));
    return Buffer.from(bytes).toString('base64');
  }
}
