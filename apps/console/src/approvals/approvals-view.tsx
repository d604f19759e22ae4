import { InboxIcon } from '@primer/octicons-react';
import { type ReactNode, useMemo, useState } from 'react';
import { LIVE, useRead } from '../api/reads';
import { useSession } from '../api/session';
import { textAt } from '../conversations/fields';
import { Callers } from '../conversations/runs/family';
import { QuestionCard } from '../conversations/runs/question-card';
import { keyOfThread } from '../conversations/runs/threads';
import { hrefOf, useRoute } from '../shell/route';
import { number } from '../values/format';
import { Relative } from '../values/labels';
import { FilterBox } from '../widgets/controls';
import { Empty, Problem, ReadState } from '../widgets/notices';
import { type Approval, Approvals, NAMESPACES, RUNS } from './approvals';

const REFRESH_MS = 1_000;
const CARDS = 100;

export function ApprovalsView(): ReactNode {
  const { q: prefix } = useRoute();
  const { client } = useSession();
  const [cards, setCards] = useState(CARDS);
  // Each list has its own key, because a cached result would show questions that were answered long ago.
  const [list, id] = useMemo(() => [new Approvals(client, prefix), Math.random()], [client, prefix]);
  const read = useRead([LIVE, 'approvals', id], () => list.read(), { everyMs: REFRESH_MS });
  const { approvals = [], hasMore, error } = read.data ?? {};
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
      <ReadState read={read} />
      <Problem error={error} />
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
      {hasMore && (
        <small>
          More may be waiting: the list reads {number(NAMESPACES)} namespaces, and {RUNS} runs of each.
        </small>
      )}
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

function Card({ approval: { ns, run, question, ts } }: { approval: Approval }): ReactNode {
  const { thread } = run.body;
  return (
    <QuestionCard ns={ns} run={run} question={question}>
      <h3 className="row">
        <a
          data-row
          className="link clip"
          href={hrefOf({ view: 'conversations', ns, id: keyOfThread(thread) })}
        >
          <bdi>{textAt(run.body, 'parent_name') ?? thread}</bdi>
        </a>
        {run.parent !== undefined && (
          <small className="clip">
            <Callers ns={ns} run={run} />
          </small>
        )}
        <small className="clip grow">{ns}</small>
        <small>
          <Relative ts={ts} />
        </small>
      </h3>
    </QuestionCard>
  );
}
