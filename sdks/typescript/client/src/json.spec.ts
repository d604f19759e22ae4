import { ConfigurationError } from './errors.js';
import { JsonNumber, parseJson, stringifyJson } from './json.js';

describe('the JSON of requests and responses', () => {
  it('reads integers beyond 2^53 as bigint, and all other numbers as number', () => {
    const text =
      '{"ids":[9007199254740991, 9007199254740992,-1187340923451236419],"x":0.12345678901234568,"y":1e+21,' +
      '"text":"\\" 1187340923451236419\\\\","__proto__":1187340923451236419}';
    expect(Object.entries(parseJson(text) as object)).toEqual([
      ['ids', [9007199254740991, 9007199254740992n, -1187340923451236419n]],
      ['x', 0.12345678901234568],
      ['y', 1e21],
      ['text', '" 1187340923451236419\\'],
      ['__proto__', 1187340923451236419n],
    ]);
    expect(parseJson('1187340923451236419')).toBe(1187340923451236419n);
  });

  it('returns a large number as number and a bigint as bigint', () => {
    const value = { id: 2n ** 63n - 1n, mass: 2 ** 60, at: new Date(0), none: undefined, list: [null, '$1'] };
    expect(parseJson(stringifyJson(value))).toEqual({ ...value, at: '1970-01-01T00:00:00.000Z' });
  });

  it('keeps every number as written with exactNumbers', () => {
    const text = '{"a":[1.0,1,-0,1e-05,1187340923451236419,100000000000000000000,0.10000000000000001]}';
    expect(stringifyJson(parseJson(text, true))).toBe(text);
    expect(stringifyJson([new JsonNumber('2.50')], 1)).toBe('[\n 2.50\n]');
    expect(() => new JsonNumber('1,"admin":true')).toThrow(ConfigurationError);
  });

  it.each([NaN, Infinity, -Infinity])('refuses %d by its name', (score) => {
    expect(() => stringifyJson({ body: { score } })).toThrow(`${score} (in "score") is not a JSON number`);
    expect(() => stringifyJson([{ toJSON: () => score }])).toThrow(ConfigurationError);
  });

  it('reports a circular value as JSON.stringify does', () => {
    const circular: Record<string, unknown> = {};
    circular['left'] = circular['right'] = circular;
    expect(() => stringifyJson(circular)).toThrow(/circular/);
  });
});
