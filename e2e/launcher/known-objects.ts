import { createHash } from 'node:crypto';
import { until } from '../../tools/launcher/until';

const IDS_PER_READ = 100;

/** The objects that a test has written to a namespace. Checks that a node returns exactly those, or refuses clearly. */
export class KnownObjects {
  /** `null` for a deleted object. */
  private readonly bodies = new Map<string, string | null>();
  private writes = 0;

  constructor(readonly ns: string) {}

  /** Stores objects with incompressible bodies in one batch, and retries until it is acknowledged. */
  async put(url: string, ids: readonly string[], bytes: number): Promise<void> {
    const bodyOf = (id: string): string =>
      createHash('shake128', { outputLength: bytes }).update(`${id} ${this.writes}`).digest('base64');
    await this.write(
      url,
      ids.map((id) => ({ op: 'put', id, body: bodyOf(id) })),
    );
  }

  async remove(url: string, id: string): Promise<void> {
    await this.write(url, [{ op: 'delete', id }]);
  }

  /** Returns whether the node served all objects. Throws for a wrong one, and for any refusal but 503. */
  async areServedBy(url: string, search = ''): Promise<boolean> {
    const all = [...this.bodies.keys()];
    for (let at = 0; at < all.length; at += IDS_PER_READ) {
      const ids = all.slice(at, at + IDS_PER_READ);
      const response = await this.post(url, `get${search}`, { ids });
      if (response === undefined || response.status === 503) return false;
      if (response.status !== 200) throw new Error(`${this.ns}: ${response.status} ${response.text}`);
      const objects = JSON.parse(response.text) as readonly ({ body: string } | null)[];
      const wrong = ids.filter((id, index) => (objects[index]?.body ?? null) !== this.bodies.get(id));
      if (wrong.length > 0) throw new Error(`${this.ns}: wrong or missing objects: ${wrong.join()}`);
    }
    return true;
  }

  private async write(url: string, ops: readonly { op: string; id: string; body?: string }[]): Promise<void> {
    const headers = { 'idempotency-key': `write-${this.writes++}` };
    await until(
      `a write to ${this.ns}`,
      async () => (await this.post(url, 'batch', { ops }, headers))?.status === 200,
    );
    for (const { id, body = null } of ops) this.bodies.set(id, body);
  }

  /** Resolves with `undefined` if the node is down. */
  private async post(
    url: string,
    route: string,
    body: object,
    headers = {},
  ): Promise<{ readonly status: number; readonly text: string } | undefined> {
    try {
      const response = await fetch(`${url}/v1/${encodeURIComponent(this.ns)}/${route}`, {
        method: 'POST',
        headers: { 'content-type': 'application/json', ...headers },
        body: JSON.stringify(body),
      });
      return { status: response.status, text: await response.text() };
    } catch {
      return undefined;
    }
  }
}
