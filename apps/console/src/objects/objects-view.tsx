import { PlusIcon, SearchIcon, TableIcon } from '@primer/octicons-react';
import { useState } from 'react';
import type { Client, Page, StoredObject } from '#client';
import { useLiveReads } from '../api/changes';
import { firstPage, LIVE, useRead } from '../api/reads';
import { useSession } from '../api/session';
import { type Route, useRoute } from '../shell/route';
import { count } from '../values/format';
import { FilterBox, Pager, usePaging } from '../widgets/controls';
import { Empty, FirstPut, ReadState } from '../widgets/notices';
import { parseFilter } from './filter-text';
import { EditDialog } from './object-dialogs';
import { ObjectTable, orderOf } from './object-table';

const ROWS = 50;

export function ObjectsView() {
  useLiveReads(useRoute().ns);
  return <ObjectBrowser />;
}

/** A filter and one page of its result, at the moment of the route. */
export function ObjectBrowser() {
  const route = useRoute();
  const { view, ns, q, order, at } = route;
  const { may } = useSession();
  const [isCreating, setIsCreating] = useState(false);
  const paging = usePaging(q, order, at);
  const read = useRead([at ?? LIVE, 'objects', ns, q, order, paging.cursor], (client, signal) =>
    findObjects(client, route, { cursor: paging.cursor, signal }),
  );
  const hasTotal = at === undefined;
  const total = useRead([LIVE, 'count', ns], (client) => client.count(ns), { enabled: hasTotal }).data;
  const { items = [], nextCursor } = read.data ?? {};
  return (
    <>
      <div className="row">
        <FilterBox placeholder="An id, words to search, or type:task tag.status:open progress>0.5" />
        {view === 'objects' && may('PUT', ns) && (
          <button className="primary" onClick={() => setIsCreating(true)}>
            <PlusIcon /> New object
          </button>
        )}
      </div>
      <ReadState read={read} />
      <div className="card sheet">
        {items.length > 0 && <ObjectTable objects={items} />}
        {read.isSuccess && items.length === 0 && (
          <NoObjects hasPages={(paging.cursor ?? nextCursor) !== undefined} />
        )}
        <Pager paging={paging} next={nextCursor}>
          {items.length > 0 &&
            (hasTotal && total
              ? `${items.length} of ${count(total, 'object')}`
              : `${count(items.length, 'object')} on this page`)}
        </Pager>
      </div>
      {isCreating && <EditDialog current={null} onClose={() => setIsCreating(false)} />}
    </>
  );
}

/** Words are first tried as the beginning of an id, because the first search makes the node build an index. */
async function findObjects(
  client: Client,
  route: Route,
  options: { cursor: string | undefined; signal: AbortSignal },
): Promise<Page<StoredObject>> {
  const { ns, q = '', at } = route;
  const { filter, words } = parseFilter(q);
  if (!words || filter.prefix === undefined) {
    const query = { order: orderOf(route), ...(words && { prefix: words }), ...filter };
    const page = await firstPage(client.query(ns, query, { atSeq: at, pageSize: ROWS, ...options }));
    if (!words || page.items.length > 0 || options.cursor || at !== undefined) return page;
  }
  if (at !== undefined) throw new Error('Search covers only the present. Remove the words from the filter.');
  const hits = await client.search(ns, { text: words, filter, limit: ROWS }, options);
  return { items: hits.map(({ object }) => object), nextCursor: undefined };
}

function NoObjects({ hasPages }: { hasPages: boolean }) {
  const { ns, q, at } = useRoute();
  if (hasPages) return <Empty icon={SearchIcon} title="No objects on this page" />;
  if (q)
    return (
      <Empty icon={SearchIcon} title="No object matches">
        <dl className="facts">
          <dt>Beginning of the id</dt>
          <dd>
            <code>id:task/</code>
          </dd>
          <dt>Type and tags</dt>
          <dd>
            <code>type:task tag.status:open</code>
          </dd>
          <dt>Fields of the body</dt>
          <dd>
            <code>{'progress>=0.5 owner.name="Ada L"'}</code>
          </dd>
          <dt>Search, only in the present</dt>
          <dd>
            <code>"late delivery"</code>
          </dd>
        </dl>
      </Empty>
    );
  if (at !== undefined) return <Empty icon={TableIcon} title="No objects at this moment" />;
  return (
    <Empty icon={TableIcon} title="No objects yet">
      <p>Store one, and it appears here at once.</p>
      <FirstPut ns={ns} />
    </Empty>
  );
}
