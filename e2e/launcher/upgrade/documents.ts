import { randomBytes } from 'node:crypto';
import type { Client, Namespace, Version } from '../../../sdks/typescript/client/src';

/** An upgraded node moves values of 2 KiB and more into separate files. These sizes are on both sides of that limit. */
const BYTES = { small: 20, medium: 3_000, large: 300_000 };

/** The objects of a namespace, each with several versions, and their history as the old release returned it. */
export class Documents {
  /** The current bodies, by id. */
  bodies: Record<string, string> = {};
  /** The state after the first versions. */
  first = { bodies: this.bodies, commitSeq: 0 };
  private histories: Record<string, readonly Version[]> = {};

  /** `canary` is the beginning of every version of the objects whose ids start with `personal/`. */
  constructor(
    readonly ns: string,
    readonly canary: string,
  ) {}

  async write(client: Client): Promise<void> {
    const objects = client.namespace(this.ns);
    await objects.put({ id: 'deleted', body: 'deleted' });
    const commitSeq = await this.putVersions(objects);
    this.first = { bodies: { ...this.bodies, deleted: 'deleted' }, commitSeq };
    await this.putVersions(objects);
    await objects.delete('deleted');
    await this.putVersions(objects);
    this.histories = await this.historiesIn(client);
  }

  /** Checks the bodies, and every field of every version. */
  async expectIn(client: Client): Promise<void> {
    expect(await this.bodiesIn(client)).toEqual(this.bodies);
    expect(await this.historiesIn(client)).toEqual(this.histories);
  }

  async bodiesIn(client: Client): Promise<Record<string, unknown>> {
    const objects = await client.list(this.ns).all();
    return Object.fromEntries(objects.map(({ id, body }) => [id, body]));
  }

  private async putVersions(objects: Namespace): Promise<number> {
    let commitSeq = 0;
    for (const [size, bytes] of Object.entries(BYTES)) {
      for (const [folder, beginning] of Object.entries({ public: '', personal: this.canary })) {
        const id = `${folder}/${size}`;
        this.bodies[id] = beginning + randomBytes(bytes / 2).toString('hex');
        commitSeq = (await objects.put({ id, body: this.bodies[id], tags: { size } })).commit_seq;
      }
    }
    return commitSeq;
  }

  private async historiesIn(client: Client): Promise<Record<string, readonly Version[]>> {
    const histories: Record<string, readonly Version[]> = {};
    for (const id of Object.keys(this.first.bodies)) histories[id] = await client.history(this.ns, id).all();
    return histories;
  }
}

/** Returns the bodies that an erasure of the prefix `personal/` leaves. */
export function withoutPersonal(bodies: Readonly<Record<string, string>>): Record<string, string> {
  return Object.fromEntries(Object.entries(bodies).filter(([id]) => !id.startsWith('personal/')));
}
