import { ZapIcon } from '@primer/octicons-react';
import type { ReactNode } from 'react';
import { useLiveReads } from '../api/changes';
import { at, textAt } from '../conversations/fields';
import { useRoute } from '../shell/route';
import { clipped, preview } from '../values/json';
import { Relative } from '../values/labels';
import { FilterBox, ItemLink, Pager, usePaging } from '../widgets/controls';
import { Command, Empty, ReadState } from '../widgets/notices';
import { TriggerState } from './trigger-state';
import { type ListedTrigger, useTriggers } from './triggers';

const ROWS = 50;

export function TriggersView(): ReactNode {
  const { ns, q } = useRoute();
  const paging = usePaging(q);
  const read = useTriggers(ns, q, ROWS, paging.cursor);
  useLiveReads(ns);
  const { items = [], nextCursor } = read.data ?? {};
  return (
    <>
      <div className="row">
        <FilterBox placeholder="Beginning of an id" />
      </div>
      <ReadState read={read} />
      <div className="card sheet">
        {items.length > 0 && (
          <div className="scroll">
            <table aria-label="Triggers">
              <thead>
                <tr>
                  <th>Trigger</th>
                  <th className="wide-only">Fires</th>
                  <th className="wide-only">Agent</th>
                  <th>State</th>
                  <th className="number">Next</th>
                  <th className="wide-only">Last run</th>
                </tr>
              </thead>
              <tbody>
                {items.map((trigger) => (
                  <Row key={trigger.id} trigger={trigger} />
                ))}
              </tbody>
            </table>
          </div>
        )}
        {read.isSuccess && items.length === 0 && (
          <Empty icon={ZapIcon} title={q ? 'No trigger matches' : 'No triggers'}>
            <p>A trigger sends runs on a schedule, or when objects change. Create one:</p>
            <Command
              text={`agentstate triggers put ${ns} daily --cron '0 7 * * *' --endpoint ${location.origin}`}
            />
          </Empty>
        )}
        <Pager paging={paging} next={nextCursor} />
      </div>
    </>
  );
}

function Row({ trigger }: { trigger: ListedTrigger }): ReactNode {
  const { id, next_at: nextAt } = trigger;
  return (
    <tr>
      <td>
        <ItemLink id={id} />
      </td>
      <td className="muted wide-only">
        <bdi>{firingText(trigger)}</bdi>
      </td>
      <td className="muted wide-only">
        <bdi>{clipped(textAt(trigger, 'agent') ?? '–', 60)}</bdi>
      </td>
      <td>
        <TriggerState trigger={trigger} />
      </td>
      <td className="number muted">{nextAt === null ? '–' : <Relative ts={nextAt} />}</td>
      <td className="muted wide-only">
        <bdi>{clipped(textAt(trigger, 'last_run') ?? '–', 10)}</bdi>
      </td>
    </tr>
  );
}

function firingText(trigger: ListedTrigger): string {
  const cron = textAt(trigger, 'cron');
  if (cron) return `${clipped(cron, 60)} (${clipped(textAt(trigger, 'time_zone') ?? 'UTC', 40)})`;
  const changes = at(trigger, 'changes');
  return changes ? `On changes ${preview(changes)}` : `Every ${preview(at(trigger, 'every_seconds'))} s`;
}
