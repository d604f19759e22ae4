// Erases users, and checks that their data leaves the files while that of their neighbour stays.
import { randomUUID } from 'node:crypto';
import type { Erasure } from '#client';
import { filler, type Markers, type MarkerSearch, newMarker } from './markers';
import { chatGraph, type Saver } from './packages';
import type { Receipts } from './receipts';
import { collected, difference, type Load } from './workloads';

/** These tenants are never removed or rewound. */
export const USER_TENANTS: readonly string[] = ['t/users-1', 't/users-2', 't/users-3'];
/** Values of 2 KiB and more are stored in other files, and are erased in another way. */
const LARGE_LENGTH = 8_000;
const QUOTA_OBJECTS = 1_000;

/** One user of a tenant, with two objects and a LangGraph thread. */
class User {
  private readonly texts = {
    'small object': newMarker(),
    'large object': newMarker(),
    'small message': newMarker(),
    'large message': newMarker(),
  };
  private readonly overwritten = newMarker();
  private readonly padding = filler(LARGE_LENGTH);

  constructor(
    private readonly load: Load,
    private readonly namespace: string,
    private readonly name: string,
  ) {}

  /** The markers of the current data. */
  get markers(): Markers {
    return Object.fromEntries(
      Object.entries(this.texts).map(([place, marker]) => [`the ${place} of ${this.title}`, marker]),
    );
  }

  /** Also has the marker of an earlier version, which can expire from the history without an erasure. */
  get allMarkers(): Markers {
    return { ...this.markers, [`the earlier version of ${this.title}`]: this.overwritten };
  }

  async write(): Promise<void> {
    const { packages, client, ledger } = this.load;
    const [profile, file] = this.bodies;
    for (const [id, body] of Object.entries({ profile: this.overwritten, file }).concat([
      ['profile', profile],
    ])) {
      const object = { id: `${this.name}/${id}`, tags: { user: this.name }, body };
      const idempotencyKey = randomUUID();
      await ledger.persist('erasures', () => client.put(this.namespace, object, { idempotencyKey }));
    }
    const graph = chatGraph(packages, this.saver());
    for (const message of this.messages)
      await ledger.persist('erasures', () => graph.invoke({ messages: [message] }, this.thread));
  }

  async erase(): Promise<readonly Erasure[]> {
    const { client, ledger } = this.load;
    return Promise.all([
      ledger.persist('erasures', () => client.erase(this.namespace, { tags: { user: this.name } })),
      ledger.persist('erasures', () => this.saver().eraseThread(this.name)),
    ]);
  }

  /** Reads the user's data, and describes how it differs from the wanted state. */
  async problem(wanted: 'intact' | 'erased'): Promise<string | undefined> {
    const { packages, client, ledger } = this.load;
    const ids = ['profile', 'file'].map((id) => `${this.name}/${id}`);
    const objects = await ledger.persist('erasures', () => client.getMany(this.namespace, ids));
    const checkpoints = await ledger.persist('erasures', () =>
      collected(chatGraph(packages, this.saver()).getStateHistory(this.thread)),
    );
    const texts = checkpoints[0]?.values.messages?.map(({ text }) => text) ?? [];
    const isIntact = wanted === 'intact';
    const found = isIntact
      ? [
          ...this.bodies.map((body, at) => objects[at]?.body === body),
          ...this.messages.map((text) => texts.includes(text)),
        ]
      : [...objects.map((object) => object !== null), checkpoints.length > 0];
    return difference(
      `the ${wanted} ${this.title}`,
      found,
      found.map(() => isIntact),
    );
  }

  private get title(): string {
    return `${this.name} in ${this.namespace}`;
  }

  private get bodies(): readonly [string, string] {
    return [this.texts['small object'], this.padding + this.texts['large object']];
  }

  private get messages(): readonly string[] {
    return [this.texts['small message'], this.texts['large message'] + this.padding];
  }

  private get thread(): { configurable: { thread_id: string } } {
    return { configurable: { thread_id: this.name } };
  }

  /** A new saver has no cached values. */
  private saver(): Saver {
    return new this.load.packages.adapter.AgentStateSaver(this.load.client, { namespace: this.namespace });
  }
}

/**
 * In each wave, a tenant gets two new users. One is erased at once, while its data is in the log. The other is the neighbour
 * and the control: the search must find its markers. It is erased in the next wave, from the tables and the snapshots.
 */
export async function eraseUsers(load: Load, receipts: Receipts, search: MarkerSearch): Promise<void> {
  const { client, ledger } = load;
  const eraseIn = async (namespace: string): Promise<void> => {
    await ledger.persist('erasures', () =>
      client.setSettings(namespace, { quota: { objects: QUOTA_OBJECTS } }),
    );
    let count = 0;
    const newUser = async (): Promise<User> => {
      const user = new User(load, namespace, `user-${++count}`);
      await user.write();
      return user;
    };
    let neighbour = await newUser();
    const wave = async (): Promise<void> => {
      const erased = [neighbour, await newUser()];
      neighbour = await newUser();
      const erasures = (await Promise.all(erased.map((user) => user.erase()))).flat();
      await Promise.all(erasures.map(({ id }) => receipts.wait(() => client.erasure(namespace, id))));
      const check = async (user: User): Promise<void> =>
        ledger.judge(
          'erasures',
          ...(await Promise.all([
            user.problem('erased'),
            neighbour.problem('intact'),
            search.problem(user.allMarkers, neighbour.markers),
          ])),
        );
      await Promise.all(erased.map(check));
    };
    await receipts.inEachWave(() =>
      wave().catch((error: unknown) => ledger.fault(`erasures: ${namespace}: ${String(error)}`)),
    );
  };
  ledger.count('erasures', 0);
  await Promise.all(USER_TENANTS.map(eraseIn));
}
