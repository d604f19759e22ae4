import { useState } from 'react';
import type { StoredObject } from '#client';
import { LIVE, nullIfAbsent, useRead } from '../api/reads';
import { hrefOf, useRoute } from '../shell/route';
import { count } from '../values/format';
import { clipped } from '../values/json';
import { Author, Relative, Tag } from '../values/labels';
import { Pager, Panel, usePaging } from '../widgets/controls';
import { ReadState } from '../widgets/notices';
import { entityOf, relationsAt } from './graph';
import { ENTITIES } from './ids';
import { RelationTable } from './relation-table';

const MORE_OBSERVATIONS = 100;
const OBSERVATION_CHARACTERS = 2_000;

/** An entity with its observations and relations. */
export function EntityPanel({ id }: { id: string }) {
  const { ns } = useRoute();
  const read = useRead([LIVE, 'object', ns, id], (client, signal) =>
    client.get(ns, id, { signal }).catch(nullIfAbsent),
  );
  const object = read.data;
  return (
    <Panel title={object ? entityOf(object).name : id.replace(ENTITIES, '')}>
      <ReadState read={read} />
      {object === null && <p className="notice warn">This entity does not exist.</p>}
      {object && <Details object={object} />}
      <Relations id={id} end="from" title="Outgoing relations" />
      <Relations id={id} end="to" title="Incoming relations" />
    </Panel>
  );
}

function Details({ object }: { object: StoredObject }) {
  const { ns } = useRoute();
  const { entityType, observations } = entityOf(object);
  const [shown, setShown] = useState(MORE_OBSERVATIONS);
  return (
    <>
      <div className="row wrap">
        {entityType && <Tag text={entityType} />}
        <Author name={object.by} />
        <span className="muted grow">
          <Relative ts={object.ts} />
        </span>
        <a className="link" href={hrefOf({ view: 'objects', ns, id: object.id })}>
          Object and history
        </a>
      </div>
      <section className="card sheet entity-part">
        <h2>
          {count(observations.length, 'observation')}
          {observations.length > 1 && <span className="muted">, the latest first</span>}
        </h2>
        <ul className="list" aria-label="Observations">
          {observations
            .slice(-shown)
            .toReversed()
            .map((text, at) => (
              <li key={observations.length - at} dir="auto">
                {clipped(text, OBSERVATION_CHARACTERS)}
              </li>
            ))}
        </ul>
        {observations.length > shown && (
          <p>
            <button className="small" onClick={() => setShown(shown + MORE_OBSERVATIONS)}>
              Show earlier observations
            </button>
          </p>
        )}
      </section>
    </>
  );
}

function Relations({ id, end, title }: { id: string; end: 'from' | 'to'; title: string }) {
  const { ns } = useRoute();
  const paging = usePaging();
  const { cursor } = paging;
  const read = useRead([LIVE, 'relations', ns, id, end, cursor], (client, signal) =>
    relationsAt(client, { ns, id, end }, { cursor, signal }),
  );
  const { items = [], nextCursor } = read.data ?? {};
  if (items.length === 0 && cursor === undefined) return <ReadState read={read} />;
  return (
    <section className="card sheet entity-part" aria-label={title}>
      <h2>{title}</h2>
      <ReadState read={read} />
      <RelationTable objects={items} />
      <Pager paging={paging} next={nextCursor} />
    </section>
  );
}
