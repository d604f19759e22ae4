import { InboxIcon } from '@primer/octicons-react';
import { type ReactNode, useMemo, useState } from 'react';
import { LIVE, useRead } from '../api/reads';
import { type ListedRun, patternOfPrefix } from '../api/runs';
import { useSession } from '../api/session';
import { textAt } from '../conversations/fields';
import { Callers } from '../conversations/runs/family';
import { QuestionCard } from '../conversations/runs/question-card';
import { runId, runsIn } from '../conversations/runs/stored-run';
import { hrefOfRun } from '../conversations/runs/threads';
import { PatternState, TokenScope } from '../runs/pattern-notices';
import { useRoute } from '../shell/route';
import { number } from '../values/format';
import { Relative } from '../values/labels';
import { FilterBox } from '../widgets/controls';
import { Empty } from '../widgets/notices';
import { type Approval, Approvals } from './approvals';

const REFRESH_MS = 2_000;
const CARDS = 100;

export function ApprovalsView(): ReactNode {
  const pattern = patternOfPrefix(useRoute().q);
  const { client } = useSession();
  const [cards, setCards] = useState(CARDS);
  const [pages, setPages] = useState(1);
  // Each list has its own key, because a cached result would show questions that were answered long ago.
  const [list, id] = useMemo(() => [new Approvals(client, pattern), Math.random()], [client, pattern]);
  const read = useRead([LIVE, 'approvals', id, pages], () => list.read(pages), { everyMs: REFRESH_MS });
  const { approvals = [], hasOlder } = read.data ?? {};
  const open = approvals.filter(({ isOpen }) => isOpen).length;
  const clear = (): void => {
    list.clear();
    void read.refetch();
  };
  return (
    <div className="approvals stack">
      <div className="row">
        <FilterBox placeholder="Beginning of a namespace’s name" />
      </div>
      <TokenScope pattern={pattern} />
      <PatternState pattern={pattern} read={read} />
      {hasOlder && (
        <p className="notice warn row wrap">
          <span className="grow">Older questions may be waiting, too.</span>
          <button onClick={() => setPages(2 * pages)}>Read older ones</button>
        </p>
      )}
      {approvals.length > 0 && (
        <div className="row">
          <h2 className="grow">{number(open)} waiting</h2>
          {open < approvals.length && <button onClick={clear}>Clear answered</button>}
        </div>
      )}
      {approvals.slice(0, cards).map((approval) => (
        <Card key={approval.key} approval={approval} />
      ))}
      {approvals.length > cards && <button onClick={() => setCards(cards + CARDS)}>Show more</button>}
      {read.isSuccess && approvals.length === 0 && (
        <div className="card">
          <Empty icon={InboxIcon} title="No approval is waiting">
            <p>When a run asks a question, it appears here.</p>
          </Empty>
        </div>
      )}
    </div>
  );
}

function Card({ approval: { listed, run, question, ts } }: { approval: Approval }): ReactNode {
  const { namespace: ns, parent, thread } = listed;
  return (
    <QuestionCard ns={ns} run={run} question={question}>
      <h3 className="row">
        {parent === null ? <Title listed={listed} name={thread} /> : <ChildTitle listed={listed} />}
        <small className="clip grow">{ns}</small>
        <small>
          <Relative ts={ts} />
        </small>
      </h3>
    </QuestionCard>
  );
}

function Title({ listed, name }: { listed: ListedRun; name: string }): ReactNode {
  return (
    <a data-row className="link clip" href={hrefOfRun(listed.namespace, listed)}>
      <bdi>{name}</bdi>
    </a>
  );
}

/** Only the object of a child has its name and its root. They never change, so it is read once. */
function ChildTitle({ listed }: { listed: ListedRun }): ReactNode {
  const { namespace: ns, id, thread } = listed;
  const { data = [] } = useRead(['child', ns, id], (client) => client.namespace(ns).getMany([runId(id)]));
  const [run] = runsIn(data);
  return (
    <>
      <Title listed={listed} name={textAt(run?.body, 'parent_name') ?? thread} />
      {run && (
        <small className="clip">
          <Callers ns={ns} run={run} />
        </small>
      )}
    </>
  );
}
