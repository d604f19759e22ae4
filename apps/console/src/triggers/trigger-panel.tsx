import { type ReactNode, useState } from 'react';
import { useSession } from '../api/session';
import { textAt } from '../conversations/fields';
import { LinkedRun } from '../conversations/runs/continuation';
import { navigate, useRoute } from '../shell/route';
import { dayAndClock } from '../values/format';
import { JsonTree } from '../values/json-tree';
import { Panel } from '../widgets/controls';
import { useWrite, WriteDialog } from '../widgets/dialogs';
import { Problem, ReadState } from '../widgets/notices';
import { TriggerState } from './trigger-state';
import { type ListedTrigger, useTriggers } from './triggers';

interface Props {
  readonly ns: string;
  readonly trigger: ListedTrigger;
}

/** The fields of a response that don't belong to the definition. */
const ASSIGNED = new Set(
  'id namespace state reason next_at last_run gap_at created_at updated_at'.split(' '),
);

const definitionOf = (trigger: ListedTrigger): object =>
  Object.fromEntries(
    Object.entries(trigger).filter(([name, value]) => value !== null && !ASSIGNED.has(name)),
  );

export function TriggerPanel({ id }: { id: string }): ReactNode {
  const { ns } = useRoute();
  const read = useTriggers(ns, id, 1);
  const trigger = read.data?.items.find((listed) => listed.id === id);
  return (
    <Panel title={id}>
      <ReadState read={read} />
      {read.isSuccess && !trigger && <p className="notice warn">This trigger does not exist.</p>}
      {trigger && <Details ns={ns} trigger={trigger} />}
    </Panel>
  );
}

function Details({ ns, trigger }: Props): ReactNode {
  const { next_at: nextAt, gap_at: gapAt } = trigger;
  const lastRun = textAt(trigger, 'last_run');
  return (
    <>
      <div className="row wrap">
        <TriggerState trigger={trigger} />
        <span className="grow" />
        <Pause ns={ns} trigger={trigger} />
        <Delete ns={ns} trigger={trigger} />
      </div>
      <div className="row wrap muted">
        {nextAt !== null && (
          <time dateTime={nextAt} title={nextAt}>
            Next: {dayAndClock(nextAt)}
          </time>
        )}
        {lastRun !== undefined && <LinkedRun ns={ns} id={lastRun} label="Last" />}
      </div>
      {gapAt !== null && (
        <p className="notice warn">
          On {dayAndClock(gapAt)}, the history no longer had all changes that this trigger had yet to examine.
          It has continued with the current versions of the objects.
        </p>
      )}
      <JsonTree value={definitionOf(trigger)} />
    </>
  );
}

function Pause({ ns, trigger: { id, paused } }: Props): ReactNode {
  const mayPut = useSession().may('PUT', ns);
  const { mutate, error, isPending } = useWrite(async (client) => {
    const { triggers } = client.runs(ns);
    // A put replaces the whole definition, and the shown one may be outdated.
    await triggers.put(id, { ...(await triggers.get(id)), paused: !paused, keepPaused: !paused });
  });
  return (
    <>
      <Problem error={error} />
      <button
        className="small"
        disabled={!mayPut || isPending}
        title={mayPut ? undefined : 'Pausing and resuming need a token with PUT'}
        onClick={() => mutate()}
      >
        {paused ? 'Resume' : 'Pause'}
      </button>
    </>
  );
}

function Delete({ ns, trigger: { id } }: Props): ReactNode {
  const { may } = useSession();
  const mayDelete = may('DELETE', ns) || may('PUT', ns);
  const [isAsking, setIsAsking] = useState(false);
  return (
    <>
      <button
        className="small"
        disabled={!mayDelete}
        title={mayDelete ? undefined : 'Deleting needs a token with DELETE or PUT'}
        onClick={() => setIsAsking(true)}
      >
        Delete…
      </button>
      {isAsking && (
        <WriteDialog
          title={`Delete trigger ${id}`}
          verb="Delete the trigger"
          isDestructive
          write={(client) => client.runs(ns).triggers.delete(id)}
          onWritten={() => navigate({ id: undefined })}
          onClose={() => setIsAsking(false)}
        >
          <p>The trigger sends no more runs. Those that it has sent remain.</p>
        </WriteDialog>
      )}
    </>
  );
}
