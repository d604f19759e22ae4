import { PencilIcon, TrashIcon } from '@primer/octicons-react';
import { type ReactNode, useState } from 'react';
import { type StoredObject, stringifyJson, type Version } from '#client';
import { firstPage, LIVE, nullIfAbsent, useRead } from '../api/reads';
import { useSession } from '../api/session';
import { hrefOf, useRoute } from '../shell/route';
import { dayAndClock, traceId } from '../values/format';
import { JsonTree } from '../values/json-tree';
import { Author, Relative, Tag } from '../values/labels';
import { ObjectDiff } from '../values/object-diff';
import { IconButton, Pager, Panel, usePaging } from '../widgets/controls';
import { Copy, ReadState } from '../widgets/notices';
import { DeleteDialog, EditDialog, RestoreDialog } from './object-dialogs';

const VERSIONS = 10;

export function ObjectPanel({ id }: { id: string }) {
  const { ns, at } = useRoute();
  const { may } = useSession();
  // The element keeps the version from the time of the click, which is the precondition of the write.
  const [dialog, setDialog] = useState<ReactNode>();
  const close = () => setDialog(undefined);
  const current = useObject(id, undefined).data;
  const shown = useObject(id, at);
  const object = shown.data;
  const actions = current && at === undefined && (
    <>
      {may('PUT', ns) && (
        <IconButton
          icon={PencilIcon}
          label="Edit"
          onClick={() => setDialog(<EditDialog current={current} onClose={close} />)}
        />
      )}
      {may('DELETE', ns) && (
        <IconButton
          icon={TrashIcon}
          label="Delete"
          onClick={() => setDialog(<DeleteDialog current={current} onClose={close} />)}
        />
      )}
    </>
  );
  return (
    <Panel
      title={id}
      actions={
        <>
          {object && <Copy label="Copy as JSON" text={() => stringifyJson(object)} />}
          {actions}
        </>
      }
    >
      <ReadState read={shown} />
      {object === null && (
        <p className="notice warn">
          {at === undefined ? 'This object does not exist now.' : `This object did not exist at #${at}.`}
        </p>
      )}
      {object && (
        <>
          <Facts object={object} />
          <JsonTree value={object.body} />
        </>
      )}
      {current !== undefined && (
        <History
          id={id}
          current={current}
          onRestore={(version) =>
            setDialog(<RestoreDialog current={current} version={version} onClose={close} />)
          }
        />
      )}
      {dialog}
    </Panel>
  );
}

function useObject(id: string, atSeq: number | undefined) {
  const { ns } = useRoute();
  return useRead([atSeq ?? LIVE, 'object', ns, id], (client, signal) =>
    client.get(ns, id, { atSeq, signal }).catch(nullIfAbsent),
  );
}

function Facts({ object }: { object: StoredObject }) {
  const { ns, at } = useRoute();
  const { id, type, tags, expires_at, not_before, attempts, trace } = object;
  const hasLease = useSession().may('LEASE', ns) && at === undefined;
  const lease = useRead(['lease', ns, id], (client) => client.leaseHolder(ns, id).catch(nullIfAbsent), {
    everyMs: 2_000,
    enabled: hasLease,
  }).data;
  const tagLinks = Object.entries(tags).map(([key, value]) => {
    const q = /^[\w.-]+$/.test(key)
      ? `tag.${key}:${JSON.stringify(value)}`
      : JSON.stringify({ tags: { [key]: value } });
    return (
      <a key={key} href={hrefOf({ view: 'objects', ns, q })}>
        <Tag name={key} text={value} />
      </a>
    );
  });
  const facts: Record<string, ReactNode> = {
    Version: `#${object.commit_seq}${at === undefined ? '' : `, as of #${at}`}`,
    Type: type,
    Tags: tagLinks.length > 0 && tagLinks,
    Lease:
      hasLease &&
      lease !== undefined &&
      (lease ? (
        <>
          <Author name={lease.owner} />{' '}
          <span>
            expires <Relative ts={lease.expires_at} />
          </span>
        </>
      ) : (
        'Free'
      )),
    Expires: expires_at ? <Relative ts={expires_at} /> : 'Never',
    Due: not_before && <Relative ts={not_before} />,
    Attempts: attempts,
    Trace: trace && (
      <a className="link" href={hrefOf({ view: 'activity', ns, q: traceId(trace) })}>
        {traceId(trace)}
      </a>
    ),
  };
  return (
    <dl className="facts">
      {Object.entries(facts)
        .filter(([, value]) => Boolean(value))
        .map(([name, value]) => (
          <div key={name}>
            <dt>{name}</dt>
            <dd>{value}</dd>
          </div>
        ))}
    </dl>
  );
}

function History({
  id,
  current,
  onRestore,
}: {
  id: string;
  current: StoredObject | null;
  onRestore: (version: StoredObject) => void;
}) {
  const { ns } = useRoute();
  const { may } = useSession();
  const paging = usePaging();
  const read = useRead(['history', ns, id, paging.cursor ?? current?.commit_seq], async (client) => {
    const versions = (cursor: string | undefined, pageSize: number) =>
      firstPage(client.history(ns, id, { cursor, pageSize }));
    const page = await versions(paging.cursor, VERSIONS);
    // The last version of a page is compared with the first of the next.
    return { older: page.nextCursor ? (await versions(page.nextCursor, 1)).items[0] : undefined, ...page };
  });
  const { items = [], older, nextCursor } = read.data ?? {};
  return (
    <>
      <h3>History</h3>
      <ReadState read={read} />
      {read.isSuccess && items.length === 0 && <small>No version is retained.</small>}
      <ol className="history" aria-label="History">
        {items.map((version, index) => {
          const at = version.commit_seq;
          return (
            <li key={at}>
              <div className="row">
                <Author name={version.by} />
                <a
                  className="link muted"
                  title="Show the namespace at this moment"
                  href={hrefOf({ view: 'time', ns, id, at })}
                >
                  {dayAndClock(version.ts)} · #{at}
                </a>
                <span className="grow" />
                {at === current?.commit_seq ? (
                  <span className="badge">Current</span>
                ) : (
                  !version.deleted &&
                  may('PUT', ns) && (
                    <button className="small" onClick={() => onRestore(version)}>
                      Restore
                    </button>
                  )
                )}
              </div>
              <Change version={version} previous={items[index + 1] ?? older} />
            </li>
          );
        })}
      </ol>
      <Pager paging={paging} next={nextCursor} />
    </>
  );
}

function Change({ version, previous }: { version: Version; previous: Version | undefined }) {
  if (version.deleted)
    return <span className="badge bad">{version.reason === 'expired' ? 'Expired' : 'Deleted'}</span>;
  return (
    <>
      {!previous && version.created_seq !== version.commit_seq && (
        <small>Earlier versions are no longer retained.</small>
      )}
      <ObjectDiff before={previous?.deleted ? null : previous} after={version} />
    </>
  );
}
