import { ArrowDownIcon, ArrowUpIcon } from '@primer/octicons-react';
import { memo, useDeferredValue, useMemo, useRef, useState } from 'react';
import type { StoredObject } from '#client';
import { hrefOf, type Route, useRoute } from '../shell/route';
import { clock } from '../values/format';
import { clipped, isRecord, member } from '../values/json';
import { Author, Relative, Tag } from '../values/labels';
import { ItemLink } from '../widgets/controls';
import { cellText, chooseColumns, type Columns } from './columns';

const ORDERS = ['id', '-id', 'commit_seq', '-commit_seq'] as const;
export const orderOf = ({ order }: Route) => ORDERS.find((one) => one === order) ?? 'id';

/** Equal columns keep their identity, so that unchanged rows are not drawn again. */
function useColumns(objects: readonly StoredObject[], isNarrow: boolean): Columns {
  const last = useRef<Columns>(undefined);
  return useMemo(() => {
    const next = chooseColumns(objects, last.current, isNarrow);
    if (!last.current || JSON.stringify(next) !== JSON.stringify(last.current)) last.current = next;
    return last.current;
  }, [objects, isNarrow]);
}

export function ObjectTable(props: { objects: readonly StoredObject[] }) {
  // React draws deferred values in short slices.
  const objects = useDeferredValue(props.objects, []);
  const { id, at } = useRoute();
  const columns = useColumns(objects, id !== undefined);
  return (
    <div className="scroll">
      <table className="objects" aria-label="Objects">
        <thead>
          <tr>
            <SortHeader title="Id" first="id" second="-id" />
            {columns.hasType && <th>Type</th>}
            {columns.tags.map((key) => (
              <th key={key}>tag.{key}</th>
            ))}
            {columns.fields.map((key) => (
              <th key={key}>{clipped(key, 40)}</th>
            ))}
            {columns.fields.length === 0 && <th>Body</th>}
            <th>Author</th>
            <SortHeader title="Changed" first="-commit_seq" second="commit_seq" />
          </tr>
        </thead>
        <tbody>
          {objects.map((object) => (
            <Row key={object.id} object={object} columns={columns} isPast={at !== undefined} />
          ))}
        </tbody>
      </table>
    </div>
  );
}

function SortHeader({ title, first, second }: { title: string; first: string; second: string }) {
  const route = useRoute();
  const order = orderOf(route);
  const isSorted = order === first || order === second;
  const [direction, Arrow] = order.startsWith('-')
    ? (['descending', ArrowDownIcon] as const)
    : (['ascending', ArrowUpIcon] as const);
  return (
    <th aria-sort={isSorted ? direction : undefined}>
      <a href={hrefOf({ ...route, order: order === first ? second : first })}>
        {title} {isSorted && <Arrow size={14} />}
      </a>
    </th>
  );
}

const Row = memo(
  function Row({ object, columns, isPast }: { object: StoredObject; columns: Columns; isPast: boolean }) {
    const { id, type, tags, body, by, ts } = object;
    return (
      <tr>
        <td>
          <ItemLink id={id} />
        </td>
        {columns.hasType && <td className="muted">{type}</td>}
        {columns.tags.map((key) => (
          <td key={key}>{Object.hasOwn(tags, key) && <Tag text={tags[key]!} />}</td>
        ))}
        {columns.fields.map((key, index) => (
          <Cell key={key} text={cellText(index === 0 && !isRecord(body) ? body : member(body, key))} />
        ))}
        {columns.fields.length === 0 && <Cell text={cellText(body)} />}
        <td>
          <Author name={by} />
        </td>
        <td className="muted">{isPast ? clock(ts) : <Relative ts={ts} />}</td>
      </tr>
    );
  },
  (old, next) =>
    old.object.commit_seq === next.object.commit_seq &&
    old.columns === next.columns &&
    old.isPast === next.isPast,
);

/** A new key restarts the highlight. */
function Cell({ text }: { text: string }) {
  const [first] = useState(text);
  return (
    <td key={text} className={text === first ? undefined : 'changed'}>
      {text}
    </td>
  );
}
