// The stored results of a run; see sdks/runs/FORMAT.md. Unless it fails, its end deletes them, so they are then read from the history.
import { type ReactNode, useState } from 'react';
import { CompactedError, type StoredObject } from '#client';
import { LIVE, nullIfAbsent, useRead } from '../../api/reads';
import { clock, count } from '../../values/format';
import { clipped } from '../../values/json';
import { JsonTree } from '../../values/json-tree';
import { Problem } from '../../widgets/notices';
import { at, textAt } from '../fields';
import type { ShownRun } from './reader';

const EFFECTS = 10_000;
const ROWS = 20;
const KINDS = new Map([
  ['error', 'Error'],
  ['sleep', 'Sleep'],
  ['messages', 'Messages'],
  ['child', 'Child run'],
]);

/** The notes and records of an SDK, the times of closed sleeps and the mark of a successor are stored as results, too. */
function isEffect({ body, tags }: StoredObject): boolean {
  return (
    !('successor' in tags) && !/^(?:notes\.\d+|closed_sleep|tries|causes)$/.test(textAt(body, 'call') ?? '')
  );
}

/** Returns `undefined` for the present. A failed run keeps its results until its successor takes them over. */
function momentOf({ run, endSeq }: ShownRun): number | undefined {
  if (endSeq === undefined || 'kept' in run.stored.tags) return undefined;
  return run.successor === undefined ? endSeq - 1 : endSeq;
}

export function Effects({ ns, shown }: { ns: string; shown: ShownRun }): ReactNode {
  const [rows, setRows] = useState(0);
  const atSeq = momentOf(shown);
  const key = [atSeq ?? LIVE, 'effects', ns, shown.run.body.key];
  const { data: results = [], error } = useRead(key, async (client) => {
    const query = { prefix: `runs/result/${shown.run.body.key}/`, fields: ['call'] };
    const all = await client.namespace(ns).query(query, { atSeq, limit: EFFECTS, pageSize: 1_000 }).all();
    return all.sort((a, b) => a.created_seq - b.created_seq);
  });
  const effects = results.filter(isEffect);
  if (error instanceof CompactedError)
    return <small>The history of its effects is no longer retained.</small>;
  if (error || effects.length === 0) return <Problem error={error} />;
  return (
    <details className="effects" onToggle={({ currentTarget }) => setRows(currentTarget.open ? ROWS : 0)}>
      <summary className="muted">
        {results.length === EFFECTS && 'At least '}
        {count(effects.length, 'stored effect')}
      </summary>
      <ul>
        {effects.slice(0, rows).map((one) => (
          <Effect key={one.id} ns={ns} listed={one} atSeq={atSeq} />
        ))}
      </ul>
      {effects.length > rows && (
        <button className="link" onClick={() => setRows(rows * 2)}>
          Show more
        </button>
      )}
    </details>
  );
}

/** Its value can be large, so it is read only while the list is open. */
function Effect({
  ns,
  listed,
  atSeq,
}: {
  ns: string;
  listed: StoredObject;
  atSeq: number | undefined;
}): ReactNode {
  const { data, error } = useRead(['effect', ns, listed.id, listed.commit_seq, atSeq], (client) =>
    client.namespace(ns).get(listed.id, { atSeq }).catch(nullIfAbsent),
  );
  if (!data)
    return (
      error && (
        <li>
          <Problem error={error} />
        </li>
      )
    );
  const { body, ts } = data;
  const [kind, value] = [textAt(body, 'kind'), at(body, 'value')];
  return (
    <li>
      <div className="row">
        <bdi className="clip">{clipped(textAt(body, 'name') ?? '', 256)}</bdi>
        {kind !== undefined && (
          <span className={kind === 'error' ? 'badge bad' : 'badge'}>{KINDS.get(kind) ?? 'Other'}</span>
        )}
        {kind === undefined && value === undefined && (
          <span className="badge warn">
            {at(body, 'discarded') === true ? 'Discarded by a retry' : 'Begun, no result'}
          </span>
        )}
        <time className="muted" dateTime={ts} title={ts}>
          {clock(ts)}
        </time>
      </div>
      {value !== undefined && kind !== 'sleep' && <JsonTree value={value} />}
    </li>
  );
}
