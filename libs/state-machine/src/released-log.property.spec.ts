import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { brotliDecompressSync } from 'node:zlib';
import { ByteReader } from '#codec';
import { applyNext, MemoryStateStore, sha256 } from '#testkit';
import { stateDigest } from './index';

/**
 * Goal: a log of 0.3.0 replays to the same rows, also where the budget would end its commands earlier. Method: the fixture
 * has the commands of `libs/testkit/src/budget`, each with its length, and no `rules` command. The digest is that of the
 * state machine of 0.3.0. Never change either.
 */
it('replays a log of 0.3.0 to the state of that release', () => {
  const log = brotliDecompressSync(readFileSync(join(__dirname, '../fixtures/log-of-0.3.0.br')));
  const store = new MemoryStateStore();
  for (const entries = new ByteReader(new Uint8Array(log)); entries.remaining > 0;)
    applyNext(store, entries.sized());
  expect(stateDigest(store, sha256)).toBe('a191d12dece7791263afa0a1342337521c8a3a30df096c444ffd977d3e84cc55');
}, 180_000);
