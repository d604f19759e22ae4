import { encode, ExtData } from '@msgpack/msgpack';
import fc from 'fast-check';
import { JsonNumber } from '#client';
import { deserialize, Unreadable } from './serialized';

const json = (text: string): unknown => deserialize('json+numbers', Buffer.from(text));
const instance = (code: number, ...fields: unknown[]): ExtData => new ExtData(code, encode(fields));

describe('deserialize', () => {
  it('keeps the arguments of constructors as data', () => {
    const python = [
      instance(1, 'os', 'system', ['echo']),
      instance(1, 'langgraph.types', 'Send', ['search', 1]),
      new ExtData(7, encode([instance(5, 'messages', 'AIMessage', { type: 'ai' })])),
      2n ** 63n,
      Uint8Array.of(1, 2),
    ];
    expect(deserialize('msgpack', encode(python, { useBigInt64: true }))).toEqual([
      ['echo'],
      { node: 'search', args: 1 },
      [{ type: 'ai' }],
      new JsonNumber('9223372036854775808'),
      '<2 bytes>',
    ]);
    expect(json('{"lc":2,"type":"constructor","id":["Function"],"args":["exit()"]}')).toBe('exit()');
    expect(json('{"lc":1,"type":"constructor","id":["HumanMessage"],"kwargs":{}}')).toEqual({
      type: 'human',
    });
    expect(Object.keys(json('{"__proto__":{"$agentstate_number":"NaN"}}') as object)).toEqual(['__proto__']);
  });

  it('reads any valid MessagePack', () => {
    const values = fc.array(
      fc.oneof(fc.jsonValue(), fc.string({ size: 'large' }), fc.array(fc.integer(), { size: 'large' })),
    );
    const check = fc.property(values, (value) => {
      const text = JSON.stringify(value);
      fc.pre(!text.includes('"lc"'));
      expect(JSON.stringify(deserialize('msgpack', encode(value)))).toBe(text);
    });
    fc.assert(check, { seed: 1, numRuns: 50 });
  });

  it('keeps keys of every kind', () => {
    const keys = ['__proto__', ['__proto__'], 1, instance(1, 'uuid', 'UUID', 'a'), { toString: 1 }];
    const entries = keys.flatMap((key) => [encode(key), encode({ admin: true })]);
    const value = deserialize('msgpack', Buffer.concat([Uint8Array.of(0x80 + keys.length), ...entries]));
    expect(Object.keys(value as object)).toEqual(['1', '__proto__', '["__proto__"]', 'a', '{"toString":1}']);
    expect(value).not.toHaveProperty('admin');
  });

  it('replaces only the member that it cannot read', () => {
    const nested = Array.from({ length: 300 }).reduce<ExtData>(
      (inner) => new ExtData(7, encode(inner)),
      instance(0),
    );
    expect(deserialize('msgpack', encode([new ExtData(5, Uint8Array.of(0xc1)), nested, 'kept']))).toEqual([
      expect.stringContaining('not in a format'),
      expect.stringContaining('more than 256 levels'),
      'kept',
    ]);
    expect(JSON.stringify(json(`[${'['.repeat(300)}${']'.repeat(300)},"kept"]`))).toMatch(/256 levels.*kept/);
  });

  it.each<[string, Uint8Array, RegExp]>([
    ['pickle', Buffer.from('cos\nsystem\n'), /would run code/],
    ['msgpack+aes', encode('text'), /custom serializer \(msgpack\+aes\)/],
    ['json', Buffer.from('{'), /not in a format/],
    // 2,000 nested lists, each of which claims 30 million members.
    ['msgpack', Buffer.from('dd01c9c380'.repeat(2_000), 'hex'), /not in a format/],
    [
      'msgpack',
      Buffer.concat([Buffer.from('dd005b8d80', 'hex'), Buffer.alloc(6_000_000, 0x80)]),
      /5,000,000 members/,
    ],
  ])('refuses content of the type %s (case %#)', (type, bytes, reason) => {
    expect(() => deserialize(type, bytes)).toThrow(Unreadable);
    expect(() => deserialize(type, bytes)).toThrow(reason);
  });
});
