// The stored results of a run; see sdks/runs/FORMAT.md. Its end deletes them, so they are then read from the history.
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
  ['child', 'Child run'],
]);

/** The notes of an SDK and the times of closed sleeps are stored as results, too. */
function isEffect({ body }: StoredObject): boolean {
  return !/^(?:notes\.\d+|closed_sleep)$/.test(textAt(body, 'call') ?? '');
}

export function Effects({ ns, shown: { run, endSeq } }: { ns: string; shown: ShownRun }): ReactNode {
  const [rows, setRows] = useState(0);
  const atSeq = endSeq === undefined ? undefined : endSeq - 1;
  const key = [atSeq ?? LIVE, 'effects', ns, run.body.key];
  const { data: results = [], error } = useRead(key, async (client) => {
    const query = { prefix: `runs/result/${run.body.key}/`, fields: ['call'] };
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
        {kind === undefined && value === undefined && <span className="badge warn">Begun, no result</span>}
        <time className="muted" dateTime={ts} title={ts}>
          {clock(ts)}
        </time>
      </div>
      {value !== undefined && kind !== 'sleep' && <JsonTree value={value} />}
    </li>
  );
}
