import { createHmac } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { StateError } from '#contracts';
import { fuzz, fuzzDeadlineMs } from '#testkit';
import { TokenVerifier } from '#tokens';
import { KEY, NEXT_KEY, claims, mint } from './test-server';

// Goal: only exactly the minted tokens are accepted; every other text is rejected with a documented code.
// Method: mutated tokens; the set of valid tokens is known, because only the test has the keys.

jest.setTimeout(fuzzDeadlineMs());

const NOW_SECONDS = 1_704_067_200;
const times = { iat: NOW_SECONDS, exp: NOW_SECONDS + 3_600 };
const KEYS = [
  { id: 'active', key: Buffer.from(KEY, 'base64') },
  { id: 'next', key: Buffer.from(NEXT_KEY, 'base64') },
];

const sign = (header: object, payload: unknown, key = KEY): string => {
  const encode = (part: unknown): string => Buffer.from(JSON.stringify(part)).toString('base64url');
  const input = `${encode(header)}.${encode(payload)}`;
  return `${input}.${createHmac('sha256', Buffer.from(key, 'base64')).update(input).digest('base64url')}`;
};

const GOOD = [
  // Original of the mutated tokens in the corpus; reverting the mutation yields it.
  mint({ ns: 'agent://demo', ops: ['GET'], exp: times.exp }),
  mint(claims(times)),
  mint(claims({ ...times, ns: ['agent://demo', 'agent://x*'], jti: 'one' }), { kid: 'next', key: NEXT_KEY }),
  mint(claims({ ...times, regions: ['eu-west-1'], max_bytes: 100, max_qps: 5 })),
  // The documented example of a derived token.
  /^eyJ.*/m.exec(readFileSync(join(__dirname, '../../../libs/tokens/FORMAT.md'), 'utf8'))![0],
];
const BAD = [
  mint(claims({ ...times, exp: NOW_SECONDS - 61 })),
  mint(claims(times), { kid: 'unknown-key' }),
  mint(claims(times), { kid: 'next' }),
  sign({ alg: 'HS256', kid: 'active' }, null),
  sign({ alg: 'HS256', kid: 'active' }, { ns: 'a', ops: ['GET'], exp: '1' }),
  sign({ alg: 'HS256', kid: 'active', crit: ['exp'] }, [1]),
  sign({ alg: 'none', kid: 'active' }, claims(times)),
  '..',
];
const latin1 = (text: string): Uint8Array => new Uint8Array(Buffer.from(text, 'latin1'));
const WORDS = [
  '.',
  '~',
  '=',
  '==',
  '+',
  '/',
  '-',
  '_',
  ' ',
  '\n',
  '\0',
  'ü',
  '!',
  'eyJ',
  'e30',
  'bnVsbA',
].map(latin1);

describe('fuzz', () => {
  test('token', async () => {
    let results: string[] = [];
    const verifier = new TokenVerifier(KEYS, (keyId, result) => results.push(`${keyId} ${result}`));
    const judge = (input: Uint8Array): string => {
      const token = Buffer.from(input).toString('latin1');
      results = [];
      let outcome = 'accepted';
      try {
        verifier.verify(token, NOW_SECONDS * 1_000);
      } catch (error) {
        if (!(error instanceof StateError)) throw error;
        outcome = error.code;
      }
      expect(GOOD.includes(token)).toBe(outcome === 'accepted');
      expect(outcome).toMatch(/^(accepted|token_(malformed|expired|unknown_key|bad_signature))$/);
      expect(verifier.isVerified(token)).toBe(outcome === 'accepted' || outcome === 'token_expired');
      // Exactly one result is counted, under a fixed label.
      expect(results.join()).toMatch(
        /^(active|next|unknown) (ok|malformed|expired|unknown_key|bad_signature)$/,
      );
      return outcome;
    };
    const seeds = [...GOOD, ...BAD].map(latin1);
    const corpus = join(__dirname, 'fuzz-corpus');
    const { outcomes } = await fuzz({ name: 'token', corpus, seeds, words: WORDS, judge, maxBytes: 9_000 });
    expect([...outcomes.keys()].sort()).toEqual([
      'accepted',
      'token_bad_signature',
      'token_expired',
      'token_malformed',
      'token_unknown_key',
    ]);
  });
});
