import { ByteWriter, encodeUtf8 } from '#codec';
import type { ChangeRow } from '../rows/change-row';
import { JsonPaths } from '../json/json-paths';
import { isObjectAt } from '../json/json-spans';

const COMMA = 0x2c;

/**
 * Returns a function that reduces the body in an object's JSON to these top-level keys, in their stored order. The text of
 * their values is unchanged. A body that is not an object stays as it is.
 */
export function bodyProjection(fields: readonly string[]): (version: ChangeRow) => Uint8Array {
  const names = [...new Set(fields)];
  const paths = new JsonPaths(names.map((name) => [name]));
  const prefixBytes = names.map((name) => encodeUtf8(`${JSON.stringify(name)}:`).length);
  return ({ json, body }) => {
    if (!isObjectAt(json, body.start)) return json;
    const kept = paths
      .find(json, body.start)
      .flatMap((value, at) =>
        value ? { start: value.start - (prefixBytes[at] as number), end: value.end } : [],
      )
      .sort((left, right) => left.start - right.start);
    const writer = new ByteWriter(json.length);
    writer.copy(json, 0, body.start + 1);
    for (const [at, { start, end }] of kept.entries()) {
      if (at > 0) writer.u8(COMMA);
      writer.copy(json, start, end);
    }
    writer.copy(json, body.end - 1, json.length);
    return writer.finish();
  };
}
