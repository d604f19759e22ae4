import * as fc from 'fast-check';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import {
  OWNERSHIP_STATES,
  type AppendToStream,
  type CallOutcome,
  type Command,
  type CommandOutcome,
  type CommitSeq,
  type GroupId,
  type ReadOutcome,
  type ReadRequest,
} from '#contracts';
import * as codec from './index';

const wellFormed = fc.string({ unit: 'binary' });
const tags = fc
  .array(fc.tuple(fc.oneof(wellFormed, fc.constant('__proto__')), wellFormed), { maxLength: 5 })
  .map((entries) => {
    const made = Object.create(null) as Record<string, string>;
    for (const [key, value] of entries) made[key] = value;
    return made;
  });
const conditions = fc.record(
  { ifMatch: fc.maxSafeNat() as fc.Arbitrary<CommitSeq>, ifNoneMatch: fc.constant(true) },
  { requiredKeys: [] },
);
const put = fc
  .tuple(
    conditions,
    fc.record({
      op: fc.constant('put' as const),
      id: wellFormed,
      type: wellFormed,
      bodyJson: fc.json(),
      tags,
      parents: fc.array(wellFormed, { maxLength: 3 }),
    }),
    fc.record(
      { ttlSeconds: fc.nat(), notBeforeMs: fc.maxSafeNat(), attempts: fc.nat() },
      { requiredKeys: [] },
    ),
  )
  .map(([condition, operation, more]) => ({ ...condition, ...operation, ...more }));
const remove = fc
  .tuple(conditions, wellFormed)
  .map(([condition, id]) => ({ op: 'delete' as const, id, ...condition }));
const check = fc
  .tuple(conditions, wellFormed)
  .map(([condition, id]) => ({ op: 'check' as const, id, ...condition }));
const patch = fc
  .tuple(
    conditions,
    fc.record({
      op: fc.constant('patch' as const),
      id: wellFormed,
      format: fc.constantFrom('merge' as const, 'json' as const),
      patchJson: fc.json(),
      limitBytes: fc.maxSafeNat(),
    }),
  )
  .map(([condition, operation]) => ({ ...condition, ...operation }));
const ns = fc.stringMatching(/^[A-Za-z0-9][A-Za-z0-9._:/~-]{0,254}$/);
const idempotency = fc.record({ key: wellFormed, fingerprint: wellFormed });
const fence = fc.record({ key: wellFormed, token: fc.maxSafeNat() });
const place = fc.record({ table: fc.nat({ max: 255 }), rest: fc.uint8Array() });
const versions = fc.array(
  fc.record({ id: wellFormed, commitSeq: fc.maxSafeNat() as fc.Arbitrary<CommitSeq> }),
  { maxLength: 3 },
);
const optional = <Value>(value: fc.Arbitrary<Value>): fc.Arbitrary<Value | undefined> =>
  fc.option(value, { nil: undefined });
const streamOperation = fc.oneof(
  fc.record({ op: fc.constantFrom('delete' as const, 'touch' as const), id: wellFormed }),
  fc.record({
    op: fc.constant('create' as const),
    id: wellFormed,
    contentType: optional(wellFormed),
    ttlSeconds: optional(fc.maxSafeNat()),
    expiresAtMs: optional(fc.maxSafeNat()),
    isClosed: fc.boolean(),
    sourceEpoch: optional(fc.maxSafeNat()),
    data: fc.uint8Array(),
    fork: optional(
      fc.record({ source: wellFormed, offset: optional(fc.maxSafeNat()), subOffset: fc.maxSafeNat() }),
    ),
  }),
  fc.record({
    op: fc.constant('append' as const),
    id: wellFormed,
    contentType: wellFormed,
    data: fc.uint8Array(),
    isLast: fc.boolean(),
    idempotency: optional(idempotency),
    seq: optional(wellFormed),
    producer: optional(fc.record({ id: wellFormed, epoch: fc.maxSafeNat(), seq: fc.maxSafeNat() })),
    fence: optional(fc.record({ key: wellFormed, token: fc.maxSafeNat() })),
    ttlSeconds: optional(fc.maxSafeNat()),
  }),
);
const decided = optional(
  fc.constantFrom<CallOutcome>(
    { kind: 'skipped' },
    { kind: 'rejected', code: 'rate_limited', detail: 'wait' },
  ),
);
const call = fc.oneof(
  fc.record({
    kind: fc.constant('write' as const),
    operations: fc.array(fc.oneof(put, remove, patch, check), { maxLength: 2 }),
    fence: optional(fence),
    decided,
  }),
  fc.record({
    kind: fc.constant('append' as const),
    // Only the shared request has an idempotency key.
    operation: streamOperation
      .filter(({ op }) => op === 'append')
      .map((append) => ({ ...append, idempotency: undefined }) as AppendToStream),
    decided,
  }),
);
const command: fc.Arbitrary<Command> = fc.oneof(
  fc.record(
    {
      kind: fc.constant('write' as const),
      ns,
      operations: fc.array(fc.oneof(put, remove, patch, check), { maxLength: 4 }),
      idempotency,
      fence,
      budgetBytes: fc.maxSafeNat(),
      withShortRecord: fc.constant(true as const),
    },
    { requiredKeys: ['kind', 'ns', 'operations'] },
  ),
  fc.record(
    {
      kind: fc.constant('lease' as const),
      ns,
      action: fc.constantFrom('acquire' as const, 'renew' as const, 'release' as const),
      key: wellFormed,
      owner: wellFormed,
      token: fc.integer({ min: 1 }),
      ttlMs: fc.integer({ min: 1 }),
      idempotency,
    },
    { requiredKeys: ['kind', 'ns', 'action', 'key', 'owner'] },
  ),
  fc.record(
    {
      kind: fc.constant('claim' as const),
      ns,
      owner: wellFormed,
      ttlMs: fc.maxSafeNat(),
      candidates: versions,
      idempotency,
    },
    { requiredKeys: ['kind', 'ns', 'owner', 'ttlMs', 'candidates'] },
  ),
  fc.record(
    {
      kind: fc.constant('remove' as const),
      ns,
      objects: versions,
      streams: fc.array(wellFormed, { maxLength: 3 }),
      hasMore: fc.boolean(),
      fence,
      idempotency,
    },
    { requiredKeys: ['kind', 'ns', 'objects', 'hasMore'] },
  ),
  fc.record({
    kind: fc.constant('calls' as const),
    ns,
    calls: fc.array(call, { maxLength: 4 }),
    idempotency,
  }),
  fc.record({
    kind: fc.constant('streams' as const),
    ns,
    operations: fc.array(streamOperation, { maxLength: 3 }),
  }),
  fc.record(
    { kind: fc.constant('expire' as const), limit: fc.maxSafeNat(), servedOnly: fc.constant(true as const) },
    { requiredKeys: ['kind', 'limit'] },
  ),
  fc.record(
    {
      kind: fc.constant('compact' as const),
      retentionMs: fc.maxSafeNat(),
      retentionCommits: fc.maxSafeNat(),
      limit: fc.maxSafeNat(),
      servedOnly: fc.constant(true as const),
    },
    { requiredKeys: ['kind', 'retentionMs', 'retentionCommits', 'limit'] },
  ),
  fc.record({ kind: fc.constant('rules' as const), version: fc.maxSafeNat() }),
  fc.record({
    kind: fc.constant('snapshot' as const),
    snapshotId: wellFormed,
    createdMs: fc.maxSafeNat().map((value) => value % 2 ** 48),
    groups: fc.array(fc.nat({ max: 2 ** 32 - 1 }) as fc.Arbitrary<GroupId>, { maxLength: 4 }),
  }),
  fc.record({
    kind: fc.constant('ownership' as const),
    ns,
    generation: fc.maxSafeNat(),
    state: fc.constantFrom(...OWNERSHIP_STATES),
    seqFloor: fc.maxSafeNat() as fc.Arbitrary<CommitSeq>,
  }),
  fc.record({
    kind: fc.constant('import' as const),
    ns,
    generation: fc.maxSafeNat(),
    rows: fc.uint8Array(),
  }),
  fc.record(
    { kind: fc.constant('dropNamespace' as const), ns, limit: fc.maxSafeNat(), from: place },
    { requiredKeys: ['kind', 'ns', 'limit'] },
  ),
  fc.record({ kind: fc.constant('indexes' as const), ns, paths: fc.array(wellFormed, { maxLength: 3 }) }),
  fc.record({
    kind: fc.constant('build' as const),
    ns,
    limit: fc.maxSafeNat(),
    limitBytes: fc.maxSafeNat(),
  }),
);
const time = fc.maxSafeNat().map((value) => value % 2 ** 48);

fc.configureGlobal({ seed: Number(process.env['PROPERTY_SEED'] ?? 20261123) });

describe('numbers and strings', () => {
  it('decodes the smallest and largest number of every width', () => {
    const writer = new codec.ByteWriter(1);
    const numbers = [0, 1, 127, 128, 16_383, 16_384, 2 ** 31, 2 ** 32 - 1, 2 ** 32, 2 ** 48 - 1];
    for (const value of numbers) writer.u48(value);
    for (const value of [...numbers, Number.MAX_SAFE_INTEGER]) {
      writer.u64(value);
      writer.varint(value);
    }
    writer.u8(255);
    writer.u16(65_535);
    writer.u32(2 ** 32 - 1);
    const reader = new codec.ByteReader(writer.finish());
    for (const value of numbers) expect(reader.u48()).toBe(value);
    for (const value of [...numbers, Number.MAX_SAFE_INTEGER]) {
      expect(reader.u64()).toBe(value);
      expect(reader.varint()).toBe(value);
    }
    expect([reader.u8(), reader.u16(), reader.u32()]).toEqual([255, 65_535, 2 ** 32 - 1]);
    reader.expectEnd('the last number');
  });

  it('rejects numbers that would be rounded, and truncated bytes', () => {
    const writer = new codec.ByteWriter(16);
    expect(() => writer.u8(256)).toThrow(RangeError);
    expect(() => writer.u16(65_536)).toThrow(RangeError);
    expect(() => writer.u32(2 ** 32)).toThrow(RangeError);
    expect(() => writer.u32(-1)).toThrow(RangeError);
    expect(() => writer.u64(2 ** 53)).toThrow(RangeError);
    expect(() => writer.u48(2 ** 48)).toThrow(RangeError);
    expect(() => writer.varint(1.5)).toThrow(RangeError);
    expect(() => writer.varint(-1)).toThrow(RangeError);
    const huge = new codec.ByteReader(Uint8Array.of(0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f));
    expect(() => huge.varint()).toThrow(codec.CodecError);
    expect(() => new codec.ByteReader(Uint8Array.of(0xff)).varint()).toThrow(codec.CodecError);
    expect(() => new codec.ByteReader(Uint8Array.of(0x05, 0x61)).string()).toThrow(codec.CodecError);
  });

  it('encodes strings like TextEncoder and compares them by their bytes', () => {
    fc.assert(
      fc.property(wellFormed, wellFormed, (left, right) => {
        const [a, b] = [codec.encodeUtf8(left), codec.encodeUtf8(right)];
        expect(Buffer.from(a)).toEqual(Buffer.from(left));
        expect(codec.decodeUtf8(a)).toBe(left);
        expect(Math.sign(codec.compareUtf8(left, right))).toBe(
          Buffer.compare(Buffer.from(left), Buffer.from(right)),
        );
        expect(Math.sign(codec.compareBytes(a, b))).toBe(Buffer.compare(a, b));
      }),
    );
  });

  it.each([49, 4_094, 4_095, 4_096, 9_000])('encodes any character after %i of ASCII', (length) => {
    for (const rest of ['', 'é', '€', '😀']) {
      const text = 'x'.repeat(length) + rest + 'y'.repeat(60);
      expect(Buffer.from(codec.encodeUtf8(text))).toEqual(Buffer.from(text));
    }
  });

  it('sorts key components by their bytes, regardless of the components after them', () => {
    const bytes = fc.uint8Array({ maxLength: 6, max: 3 });
    const key = (piece: Uint8Array, rest: Uint8Array): Uint8Array => {
      const writer = new codec.ByteWriter(4);
      codec.writeOrdered(writer, piece);
      writer.raw(rest);
      return writer.finish();
    };
    fc.assert(
      fc.property(bytes, bytes, bytes, bytes, (a, restA, b, restB) => {
        const reader = new codec.ByteReader(key(a, restA));
        expect(codec.readOrdered(reader)).toEqual(a);
        expect(reader.raw(reader.remaining)).toEqual(restA);
        const expected = codec.compareBytes(a, b) || codec.compareBytes(restA, restB);
        expect(Math.sign(codec.compareBytes(key(a, restA), key(b, restB)))).toBe(Math.sign(expected));
      }),
    );
  });

  it('encodes base64url like Node.js and rejects everything else', () => {
    fc.assert(
      fc.property(fc.uint8Array(), (bytes) => {
        const text = codec.encodeBase64url(bytes);
        expect(text).toBe(Buffer.from(bytes).toString('base64url'));
        expect(codec.decodeBase64url(text)).toEqual(bytes);
      }),
    );
    for (const wrong of ['a', 'ab=', 'a+b/', 'ab\u00e9d', 'AB'])
      expect(codec.decodeBase64url(wrong)).toBeUndefined();
  });
});

describe('commands', () => {
  it('decode to the encoded command, with the latest stamped time', () => {
    fc.assert(
      fc.property(command, time, time, (made, first, second) => {
        const bytes = codec.encodeCommand(made, first);
        // A single allocation: memory of exactly this size, or a piece of a shared slab.
        expect([bytes.length, 65_536]).toContain(bytes.buffer.byteLength);
        expect(codec.commandTime(bytes)).toBe(first);
        codec.stampCommand(bytes, second);
        const decoded = codec.decodeCommand(bytes);
        expect(decoded.tsMs).toBe(second);
        expect(normal(decoded.command)).toEqual(normal(made));
      }),
    );
  });

  it('expose their namespace without being decoded', () => {
    fc.assert(
      fc.property(command, (made) => {
        const isWrite = ['write', 'calls', 'lease', 'remove', 'claim', 'streams'].includes(made.kind);
        const expected = 'ns' in made ? { ns: made.ns, isWrite } : undefined;
        expect(codec.commandNamespace(codec.encodeCommand(made, 1))).toEqual(expected);
      }),
    );
  });

  it('have the same bytes for any order of tags', () => {
    const encode = (tagged: Record<string, string>): Uint8Array =>
      codec.encodeCommand(
        {
          kind: 'write',
          ns: 'n',
          operations: [{ op: 'put', id: 'i', type: 't', bodyJson: '1', tags: tagged, parents: [] }],
        },
        0,
      );
    expect(encode({ b: '1', a: '2', '\u{1f600}': '3', '\uffff': '4' })).toEqual(
      encode({ '\uffff': '4', '\u{1f600}': '3', a: '2', b: '1' }),
    );
  });

  it('are rejected if a newer release may have written them', () => {
    const bytes = codec.encodeCommand({ kind: 'expire', limit: 5 }, 7);
    const changed = (offset: number, value: number): Uint8Array => {
      const copy = bytes.slice();
      copy[offset] = value;
      return copy;
    };
    expect(() => codec.decodeCommand(changed(0, 2))).toThrow(/command version 2/);
    expect(() => codec.decodeCommand(changed(1, 10))).toThrow(/unknown command kind 10/);
    expect(() => codec.decodeCommand(changed(8, 0x04))).toThrow(/unknown flags 0x4/);
    expect(() => codec.decodeCommand(changed(8, 0x01))).toThrow(/unknown flags 0x1/);
    const extended = Uint8Array.from([...bytes.slice(0, 8), 0x80, 2, 33, 0, ...bytes.slice(9)]);
    expect(() => codec.decodeCommand(extended)).toThrow(/unknown extension 33/);
    expect(() => codec.decodeCommand(Uint8Array.from([...bytes, 0]))).toThrow(/unexpected bytes/);
  });

  it('are rejected if they are truncated', () => {
    fc.assert(
      fc.property(command, fc.nat(), (made, cut) => {
        const bytes = codec.encodeCommand(made, 1);
        expect(() => codec.decodeCommand(bytes.subarray(0, cut % bytes.length))).toThrow(codec.CodecError);
      }),
    );
  });
});

describe('messages', () => {
  const text = (json: string): Uint8Array => codec.encodeUtf8(json);

  it('carry outcomes, requests and responses', () => {
    const outcomes: CommandOutcome[] = [
      { kind: 'done', commitSeq: 7 as CommitSeq, results: [] },
      {
        kind: 'done',
        commitSeq: 7 as CommitSeq,
        results: [{ kind: 'deleted' }, { kind: 'object', json: text('{"a":"é"}') }, { kind: 'deleted' }],
      },
      {
        kind: 'done',
        commitSeq: 8 as CommitSeq,
        results: [
          { kind: 'checked', commitSeq: 3 as CommitSeq },
          { kind: 'object', json: text('1') },
          { kind: 'lease', lease: { key: 'k', owner: 'ö', token: 8, expiresAtMs: 9 } },
          { kind: 'object', json: text('2') },
        ],
        replayed: true,
      },
      { kind: 'rejected', code: 'precondition_failed', detail: 'no', extras: { current_commit_seq: 3 } },
    ];
    for (const outcome of outcomes)
      expect(codec.decodeOutcome(codec.encodeOutcome(outcome))).toEqual(outcome);
    const protoTag = JSON.parse('{"__proto__":"x","a":"b"}') as Record<string, string>;
    const requests: ReadRequest[] = [
      { kind: 'get', ns: 'n', id: 'ü' },
      { kind: 'lease', ns: 'n', key: 'ü' },
      { kind: 'list', ns: 'n', limit: 5, prefix: 'p', cursor: 'c' },
      { kind: 'query', ns: 'n', tags: protoTag, order: '-commit_seq', limit: 1, fields: ['a'] },
    ];
    for (const request of requests) {
      const decoded = codec.decodeReadRequest(codec.encodeReadRequest(request));
      expect(JSON.stringify(decoded)).toBe(JSON.stringify(request));
    }
    const responses: ReadOutcome[] = [
      { kind: 'absent' },
      { kind: 'lease', lease: { key: 'k', owner: 'o', token: 1, expiresAtMs: 2 } },
      { kind: 'object', json: text('{}'), commitSeq: 9 as CommitSeq },
      { kind: 'page', objects: [] },
      { kind: 'page', objects: [text('1'), text('[2]')], nextCursor: 'abc' },
      { kind: 'rejected', code: 'invalid_request', detail: 'no' },
    ];
    for (const response of responses)
      expect(codec.decodeReadOutcome(codec.encodeReadOutcome(response))).toEqual(response);
  });

  it('of one kind are not decoded as another', () => {
    const request = codec.encodeReadRequest({ kind: 'get', ns: 'n', id: 'i' });
    expect(() => codec.decodeOutcome(request)).toThrow(codec.CodecError);
    request[0] = 9;
    expect(() => codec.decodeReadRequest(request)).toThrow(/version 9/);
  });
});

/** Commands of older releases must stay readable. Never change a file of an existing version. */
describe('golden files', () => {
  interface Golden {
    readonly name: string;
    readonly tsMs: number;
    readonly command: Command;
    readonly hex: string;
  }
  const path = join(__dirname, '../fixtures/commands-v1.json');
  const goldens = JSON.parse(readFileSync(path, 'utf8')) as Golden[];

  it.each(goldens.map((golden) => [golden.name, golden] as const))(
    '%s',
    (_name, { command: made, tsMs, hex }) => {
      const bytes = Uint8Array.from(Buffer.from(hex, 'hex'));
      const decoded = codec.decodeCommand(bytes);
      expect(decoded.tsMs).toBe(tsMs);
      expect(normal(decoded.command)).toEqual(normal(made));
      expect(Buffer.from(codec.encodeCommand(made, tsMs)).toString('hex')).toBe(hex);
    },
  );
});

it('encodes an append with a fence and a time to live', () => {
  const append = { op: 'append', id: 's', contentType: '', data: Uint8Array.of(9), isLast: true } as const;
  const operations = [{ ...append, fence: { key: 'k', token: 7 }, ttlSeconds: 60 }];
  const bytes = codec.encodeCommand({ kind: 'streams', ns: 'a', operations }, 0);
  expect(Buffer.from(bytes).toString('hex')).toBe('010900000000000000016101020173' + '1900016b073c0109');
});

/** Normalizes tags to sorted pairs, because neither the order of keys nor the prototype matters. */
function normal(made: Command): unknown {
  if (made.kind !== 'write') return made;
  const operations = made.operations.map((operation) =>
    operation.op === 'put' ? { ...operation, tags: Object.entries(operation.tags).sort() } : operation,
  );
  return { ...made, operations };
}
