import { decodeUtf8 } from '#codec';
import type { BuildCommand } from '#contracts';
import { ChangeRow } from '../rows/change-row';
import { type FieldIndex, readFieldIndexes } from '../rows/field-indexes';
import { changeFieldRows } from '../rows/field-rows';
import { HeadRow } from '../rows/head-row';
import { readNamespace } from '../rows/namespaces';
import { Table } from '../store/format';
import { changeKey, keyAfter, namespacePrefix, prefixRange } from '../store/keys';
import { Overlay } from '../store/overlay';
import type { StateReader, WriteSet } from '../store/state-reader';

/** The rows that one step of a build adds. */
export type IndexStepRows = WriteSet['puts'];

interface Step {
  readonly rows: IndexStepRows;
  /** The last id of the step, if further objects follow. */
  readonly through: Uint8Array | undefined;
}

/**
 * Yields the rows of each step that the unfinished indexes of a namespace still need, in the order of the build. Stores
 * nothing. `state` returns the current state, and no scan stays open between two steps.
 */
export function* indexSteps(state: () => StateReader, command: BuildCommand): Generator<IndexStepRows, void> {
  const ns = readNamespace(state(), command.ns)?.number;
  if (ns === undefined) return;
  let waiting = readFieldIndexes(state(), ns).filter((index) => index.state === 'building');
  while (waiting[0] !== undefined) {
    let through: Uint8Array | undefined = waiting[0].through;
    const from = decodeUtf8(through);
    const building = waiting.filter((index) => decodeUtf8(index.through) === from);
    waiting = waiting.filter((index) => !building.includes(index));
    while (through !== undefined) {
      const step = readStep(state(), command, { ns, building, after: through });
      yield step.rows;
      through = step.through;
    }
  }
}

interface Progress {
  readonly ns: number;
  readonly building: readonly FieldIndex[];
  readonly after: Uint8Array;
}

function readStep(reader: StateReader, command: BuildCommand, { ns, building, after }: Progress): Step {
  const { limit, limitBytes } = command;
  const prefix = namespacePrefix(Table.heads, ns);
  const range = { ...prefixRange(prefix), gte: keyAfter(prefix, after), limit: limit + 1 };
  const rows = new Overlay(reader);
  let through = after;
  let objects = 0;
  let bytes = 0;
  for (const [key, value] of reader.scan(range)) {
    if (objects === limit || bytes >= limitBytes) return { rows: rows.writeSet().puts, through };
    const head = new HeadRow(value);
    const version = reader.get(changeKey(ns, head.commitSeq, head.operation));
    through = key.slice(prefix.length);
    changeFieldRows({ rows, ns, id: through }, building, undefined, version && new ChangeRow(version));
    objects += 1;
    bytes += head.jsonBytes;
  }
  return { rows: rows.writeSet().puts, through: undefined };
}
