import { LightBulbIcon, SearchIcon } from '@primer/octicons-react';
import type { StoredObject } from '#client';
import { useLiveReads } from '../api/changes';
import { LIVE, useRead } from '../api/reads';
import { hrefOf, useRoute } from '../shell/route';
import { count, number } from '../values/format';
import { clipped } from '../values/json';
import { Author, Relative, Tag } from '../values/labels';
import { FilterBox, Pager, usePaging } from '../widgets/controls';
import { Empty, ReadState } from '../widgets/notices';
import { entityOf, findInGraph } from './graph';
import { ENTITIES, RELATIONS } from './ids';
import { RelationTable } from './relation-table';

const PREVIEW_CHARACTERS = 200;

/** The entities or the relations of an MCP memory. */
export function MemoryView() {
  const route = useRoute();
  const { ns, q } = route;
  const [kind, prefix] = route.group === 'relations' ? ['relations', RELATIONS] : ['entities', ENTITIES];
  useLiveReads(ns);
  const paging = usePaging(prefix, q);
  const read = useRead([LIVE, 'memory', ns, prefix, q, paging.cursor], async (client, signal) => ({
    prefix,
    ...(await findInGraph(client, { ns, prefix, words: q }, { cursor: paging.cursor, signal })),
  }));
  // The previous result stays during a read, and may be of the other kind.
  const page = read.data?.prefix === prefix ? read.data : undefined;
  const Table = prefix === ENTITIES ? EntityTable : RelationTable;
  return (
    <>
      <div className="row wrap">
        <nav className="segments" aria-label="Parts of the memory">
          <Segment title="Entities" prefix={ENTITIES} isCurrent={prefix === ENTITIES} />
          <Segment title="Relations" prefix={RELATIONS} isCurrent={prefix === RELATIONS} group="relations" />
        </nav>
        <FilterBox
          placeholder={prefix === ENTITIES ? 'Words in names, types and observations' : 'Words in relations'}
        />
      </div>
      <ReadState read={read} />
      <div className="card sheet">
        {page && page.items.length > 0 && <Table objects={page.items} />}
        {page?.items.length === 0 && (
          <Empty icon={q ? SearchIcon : LightBulbIcon} title={q ? `No ${kind} match` : `No ${kind} here`}>
            {!q && <p>An MCP client adds them with the tool create_{kind}.</p>}
          </Empty>
        )}
        <Pager paging={paging} next={page?.nextCursor}>
          {q && page && page.items.length > 0 && `${count(page.items.length, 'result')}, the best first`}
        </Pager>
      </div>
    </>
  );
}

function Segment(props: { title: string; prefix: string; isCurrent: boolean; group?: string }) {
  const { title, prefix, isCurrent, group } = props;
  const route = useRoute();
  const { ns } = route;
  const { data } = useRead([LIVE, 'count', ns, prefix], (client, signal) =>
    client.count(ns, { prefix }, { signal }),
  );
  return (
    <a href={hrefOf({ ...route, group })} aria-current={isCurrent}>
      {title} {data !== undefined && number(data)}
    </a>
  );
}

function EntityTable({ objects }: { objects: readonly StoredObject[] }) {
  const route = useRoute();
  const hasRoom = route.id === undefined;
  return (
    <div className="scroll">
      <table className="entities" aria-label="Entities">
        <thead>
          <tr>
            <th>Entity</th>
            <th>Type</th>
            <th className="wide-only">Latest observation</th>
            <th className="number">Observations</th>
            {hasRoom && <th className="wide-only">Author</th>}
            {hasRoom && <th className="wide-only">Changed</th>}
          </tr>
        </thead>
        <tbody>
          {objects.map((object) => {
            const { id, by, ts } = object;
            const { name, entityType, observations } = entityOf(object);
            return (
              <tr key={id}>
                <td>
                  <a
                    data-row
                    className="item clip"
                    href={hrefOf({ ...route, id })}
                    aria-current={route.id === id}
                  >
                    <bdi>{name}</bdi>
                  </a>
                </td>
                <td>{entityType && <Tag text={entityType} />}</td>
                <td className="wide-only observation">
                  <bdi>{clipped(observations.at(-1) ?? '', PREVIEW_CHARACTERS)}</bdi>
                </td>
                <td className="number">{number(observations.length)}</td>
                {hasRoom && (
                  <>
                    <td className="wide-only">
                      <Author name={by} />
                    </td>
                    <td className="muted wide-only">
                      <Relative ts={ts} />
                    </td>
                  </>
                )}
              </tr>
            );
          })}
        </tbody>
      </table>
    </div>
  );
}
