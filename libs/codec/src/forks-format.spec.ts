/** Goal: the steps from command level 6 on keep their bytes. Method: golden commands; never change one. */
import type { ForkStep } from '#contracts';
import { decodeCommand, encodeCommand } from './index';

const key = { action: 'key', key: 'k', fingerprint: 'f' } as const;
const origin = {
  source: { ns: 'a', seq: 1 },
  seq: 2,
  copied: { objects: 3, streams: 4, bytes: 5 },
  request: 'r',
};
const finish = { action: 'finish', draft: { number: 2, id: 'i' }, request: 'r', replacedSeq: 5 } as const;

it.each<[string, ForkStep]>([
  ['05000000020169017205', { ...finish, keepsRecords: true }],
  ['06016b016600', key],
  ['06016b016601', { ...key, stores: 'key' }],
  ['06016b016602016101020304050172', { ...key, stores: origin }],
  ['080169', { action: 'unlink', fork: 'i' }],
  ['07000000020169', { action: 'discard', draft: finish.draft }],
])('%s', (stepHex, step) => {
  const command = { kind: 'fork', ns: 'a', step, entries: [] } as const;
  const hex = `0130018bcfe56800000161${stepHex}00`;
  expect(Buffer.from(encodeCommand(command, 1_700_000_000_000)).toString('hex')).toBe(hex);
  expect(decodeCommand(Uint8Array.from(Buffer.from(hex, 'hex'))).command).toEqual(command);
});
