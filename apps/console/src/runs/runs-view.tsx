import { type ReactNode, useState } from 'react';
import type { ListedRun } from '../api/runs';
import { RetryDialog } from '../conversations/runs/retry-dialog';
import { hrefOf, type Route, useRoute } from '../shell/route';
import { number } from '../values/format';
import { Stats } from '../values/labels';
import { FilterBox } from '../widgets/controls';
import { Backlog } from './backlog';
import { Causes, failedText } from './causes';
import { type Overview, useOverview } from './overview';
import { PatternState, TokenScope } from './pattern-notices';
import { RunList } from './run-list';

export function RunsView(): ReactNode {
  const pattern = useRoute().q || '*';
  return (
    <>
      <div className="row">
        <FilterBox placeholder="Namespace or pattern, such as t/eu/*" />
      </div>
      <TokenScope pattern={pattern} />
      {/* The results of the previous pattern must not be offered for a retry. */}
      <Runs key={pattern} pattern={pattern} />
    </>
  );
}

function Runs({ pattern }: { pattern: string }): ReactNode {
  const [pages, setPages] = useState(1);
  const [retried, setRetried] = useState<readonly ListedRun[]>();
  const read = useOverview(pattern, pages);
  const overview = read.data;
  return (
    <>
      <PatternState pattern={pattern} read={read} />
      {overview && <Counts overview={overview} />}
      {overview && (
        <div className="run-overview">
          <Causes overview={overview} onRetry={setRetried} onOlder={() => setPages(2 * pages)} />
          <Backlog overview={overview} />
        </div>
      )}
      {!read.isLoading && (
        <RunList
          pattern={pattern}
          overview={overview}
          hasProblem={read.error !== null}
          onRetry={setRetried}
        />
      )}
      {retried && <RetryDialog selection={retried} onClose={() => setRetried(undefined)} />}
    </>
  );
}

function Counts({ overview }: { overview: Overview }): ReactNode {
  const { q } = useRoute();
  const { counts } = overview;
  const link = (status: Route['status']): string => hrefOf({ view: 'runs', q, status });
  return (
    <Stats
      values={{
        Failed: { text: failedText(overview), href: link('failed'), tone: counts.failed > 0 && 'bad' },
        Queued: { text: number(counts.queued), href: link('queued') },
        Running: { text: number(counts.running), href: link('running') },
        'Waiting for input': { text: number(counts.waiting), href: link('waiting') },
        'Sleeping or waiting for children': { text: number(counts.paused), href: link('queued') },
        Done: { text: number(counts.done), href: link('done') },
        Stopped: { text: number(counts.stopped), href: link('stopped') },
      }}
    />
  );
}
