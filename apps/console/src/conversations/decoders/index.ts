// The stored formats and the frameworks that the view can read. Their decoders are loaded on demand.
import type { Namespace, Query, StoredObject } from '#client';
import { sample } from '../../api/reads';
import type { Decoder } from '../decoder';
import { at } from '../fields';

/** Formats without an indexed type are recognized by this many of the oldest and of the newest objects. */
const SAMPLE_OBJECTS = 100;

interface Format {
  /** Matches the keys of its conversations. */
  readonly keys: RegExp;
  readonly isIn: (objects: Namespace) => Promise<boolean>;
  readonly load: () => Promise<Decoder>;
}

const hasType = (type: string) => async (objects: Namespace) => (await sample(objects, { type })).length > 0;

const hasAtEitherEnd =
  (query: Query, matches: (object: StoredObject) => boolean) => async (objects: Namespace) => {
    const orders = ['commit_seq', '-commit_seq'] as const;
    const ends = await Promise.all(
      orders.map((order) => sample(objects, { ...query, order }, SAMPLE_OBJECTS)),
    );
    return ends.flat().some(matches);
  };

const THREAD_KEYS = /^thread\/[^/]+\/$/;
const SESSION_KEYS = /\/head$/;

const DECODED = {
  threads: {
    keys: THREAD_KEYS,
    isIn: hasType('langgraph.thread'),
    load: async () => (await import('./langgraph')).threads,
  },
  threadsOfVersion1: {
    keys: THREAD_KEYS,
    isIn: hasAtEitherEnd(
      { type: 'langgraph.checkpoint', fields: ['format'] },
      ({ body }) => at(body, 'format') === 1,
    ),
    load: async () => (await import('./langgraph')).threadsOfVersion1,
  },
  sessions: {
    keys: SESSION_KEYS,
    isIn: hasType('session.head'),
    load: async () => (await import('./sessions')).sessions,
  },
  untypedSessions: {
    keys: SESSION_KEYS,
    isIn: hasAtEitherEnd({ type: 'object' }, ({ id }) => /\/log\/[^/]+\/chunk\/\d+$/.test(id)),
    load: async () => (await import('./sessions')).untypedSessions,
  },
} satisfies Record<string, Format>;

export const FORMATS = {
  ...DECODED,
  runs: { isIn: hasType('runs.run'), load: async () => (await import('../runs/rows')).runs },
};

export type FormatName = keyof typeof FORMATS;

export async function formatsIn(objects: Namespace): Promise<FormatName[]> {
  const names = Object.keys(FORMATS) as FormatName[];
  const found = await Promise.all(names.map((name) => FORMATS[name].isIn(objects)));
  return names.filter((_, index) => found[index]);
}

export async function decoderOf(key: string): Promise<Decoder | undefined> {
  return Object.values(DECODED)
    .find(({ keys }) => keys.test(key))
    ?.load();
}
