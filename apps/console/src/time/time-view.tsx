import { GitCompareIcon, HistoryIcon, RepoForkedIcon } from '@primer/octicons-react';
import { useState } from 'react';
import type { Client } from '#client';
import { useLiveReads } from '../api/changes';
import { type Commit, firstPage, listing, LIVE, useRead } from '../api/reads';
import { useSession } from '../api/session';
import { ObjectBrowser } from '../objects/objects-view';
import { hrefOf, navigate, useRoute } from '../shell/route';
import { Author } from '../values/labels';
import { ObjectDiff } from '../values/object-diff';
import { ItemLink, Pager, usePaging } from '../widgets/controls';
import { WriteDialog } from '../widgets/dialogs';
import { Empty, FirstPut, ReadState } from '../widgets/notices';
import { TimeBar } from './time-bar';

const STOPS = 200;
const DIFFERENCES = 20;
const TONES = { added: 'good', changed: 'warn', removed: 'bad' };

export function TimeView() {
  const { ns, at, from } = useRoute();
  const { mayWrite } = useSession();
  const [isForking, setIsForking] = useState(false);
  useLiveReads(ns);
  // While a past moment is shown, the stops keep their places.
  const read = useRead(
    ['commits', ns],
    (client) => listing<Commit>(client, ns, 'commits', { limit: STOPS }),
    { everyMs: at === undefined ? 5_000 : undefined },
  );
  const commits = read.data?.items;
  if (!commits) return <ReadState read={read} />;
  if (commits.length === 0)
    return (
      <Empty icon={HistoryIcon} title="No change is retained">
        <p>Every write adds a moment that you can view, compare and fork.</p>
        <FirstPut ns={ns} />
      </Empty>
    );
  const compare = () =>
    navigate(
      from === undefined ? { from: at ?? commits[0]?.commit_seq, at: undefined } : { from: undefined },
    );
  return (
    <>
      <TimeBar commits={commits}>
        <span className="row">
          <button aria-pressed={from !== undefined} onClick={compare}>
            <GitCompareIcon /> Compare
          </button>
          {mayWrite && (
            <button onClick={() => setIsForking(true)}>
              <RepoForkedIcon /> Fork from here
            </button>
          )}
        </span>
      </TimeBar>
      {from === undefined ? <ObjectBrowser /> : <Comparison from={from} />}
      {isForking && <ForkDialog onClose={() => setIsForking(false)} />}
    </>
  );
}

function Comparison({ from }: { from: number }) {
  const { ns, at } = useRoute();
  const paging = usePaging(from, at);
  const { cursor } = paging;
  const read = useRead([at ?? LIVE, 'diff', ns, from, cursor], (client, signal) =>
    firstPage(client.namespace(ns).diff({ from, to: at, cursor, pageSize: DIFFERENCES, signal })),
  );
  const { items = [], nextCursor } = read.data ?? {};
  return (
    <>
      <ReadState read={read} />
      <div className="card sheet">
        {read.isSuccess && items.length === 0 && (
          <Empty
            icon={GitCompareIcon}
            title={(cursor ?? nextCursor) ? 'No differences on this page' : 'No differences'}
          />
        )}
        <ul className="list scroll" aria-label="Differences">
          {items.map(({ id, change, before, after }) => (
            <li key={id}>
              <div className="row">
                <span className={`badge ${TONES[change]}`}>{change}</span>
                <ItemLink id={id} />
                <span className="grow" />
                {after && <Author name={after.by} />}
              </div>
              <ObjectDiff before={before} after={after} />
            </li>
          ))}
        </ul>
        <Pager paging={paging} next={nextCursor} />
      </div>
    </>
  );
}

function ForkDialog({ onClose }: { onClose: () => void }) {
  // Playback may continue behind the dialog.
  const [{ ns, at }] = useState(useRoute());
  const [to, setTo] = useState(`${ns}-fork`);
  const write = async (client: Client) => {
    await client.namespace(ns).fork(to, { atSeq: at });
    location.assign(hrefOf({ view: 'objects', ns: to }));
  };
  return (
    <WriteDialog title={`Fork ${ns}`} verb="Fork" write={write} onClose={onClose}>
      <p>
        The fork is an independent copy of the objects as of {at === undefined ? 'now' : `#${at}`}, in the
        same regions.
      </p>
      <label>
        New namespace
        <input required value={to} onChange={(event) => setTo(event.target.value)} />
      </label>
    </WriteDialog>
  );
}
