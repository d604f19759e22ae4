import { WorkflowIcon } from '@primer/octicons-react';
import { type ReactNode, useMemo, useState } from 'react';
import { hrefOf, useRoute } from '../shell/route';
import { dayAndClock, duration, number } from '../values/format';
import { clipped } from '../values/json';
import { JsonTree } from '../values/json-tree';
import { ValueDiff } from '../values/object-diff';
import type { Conversation, History, Link, Step } from './decoder';
import { type Lanes, lanesOf } from './lanes';
import { Code } from './markdown';

const LANE_PIXELS = 12;
const DOT_PIXELS = 17;
const SUBGRAPHS = 20;

/** The column next to the chat. */
export function Details({
  conversation: { history, state = {} },
  onEarlier,
}: {
  conversation: Conversation;
  onEarlier: () => void;
}) {
  const hasState = Object.keys(state).length > 0;
  if (!history && !hasState) return null;
  return (
    <div className="details">
      {history && <Steps history={history} onEarlier={onEarlier} />}
      <div className="inspector" tabIndex={0}>
        {history?.change && (
          <Section title="Changes in this step">
            <ValueDiff before={history.change[0]} after={history.change[1]} />
          </Section>
        )}
        {hasState && (
          <Section title="State">
            <JsonTree value={state} />
          </Section>
        )}
        {history && (
          <Section
            title="Continue from here"
            controls={<span className="badge">{history.code.language}</span>}
          >
            <Code text={history.code.text} />
          </Section>
        )}
      </div>
    </div>
  );
}

function Section({
  title,
  controls,
  children,
}: {
  title: string;
  controls?: ReactNode;
  children: ReactNode;
}) {
  return (
    <section aria-label={title}>
      <div className="row">
        <h3 className="grow">{title}</h3>
        {controls}
      </div>
      {children}
    </section>
  );
}

function Steps({
  history: { steps, shown, next, path, hasEarlier },
  onEarlier,
}: {
  history: History;
  onEarlier: () => void;
}) {
  const route = useRoute();
  const lanes = useMemo(() => lanesOf(steps), [steps]);
  const width = LANE_PIXELS * (1 + lanes.reduce((widest, { own }) => Math.max(widest, own), 0));
  const crumbs = path.length > 1 && (
    <nav className="path row wrap" aria-label="Graphs">
      {path.map(({ title, step }) => (
        <a key={step} className="link" href={hrefOf({ ...route, step })}>
          {clipped(title, 40)}
        </a>
      ))}
    </nav>
  );
  return (
    <div className="steps">
      <Section title="Steps" controls={crumbs}>
        {next && shown === steps[0]?.key && (
          <div className="next row wrap">
            <small>Next</small>
            <bdi className="clip">{clipped(next.title, 100)}</bdi>
            <Subgraphs links={next.subgraphs} />
          </div>
        )}
        <ol>
          {steps.map((step, index) => (
            <li key={step.key}>
              <Rail lanes={lanes[index]!} width={width} />
              <StepRow step={step} href={hrefOf({ ...route, step: step.key })} isShown={step.key === shown} />
            </li>
          ))}
        </ol>
        {hasEarlier && (
          <button className="link" onClick={onEarlier}>
            Show earlier steps
          </button>
        )}
      </Section>
    </div>
  );
}

function StepRow({ step, href, isShown }: { step: Step; href: string; isShown: boolean }) {
  const { title, ts, durationMs: ms, hasPause, changed, subgraphs } = step;
  return (
    <div className="grow">
      <a className="row" href={href} aria-current={isShown} title={dayAndClock(ts)}>
        <small className="ordinal">{step.number}</small>
        <bdi className="name clip">{clipped(title, 100)}</bdi>
        <small className="clip grow">{clipped(changed.join(', '), 100)}</small>
        {ms !== undefined && (
          <small
            className="took"
            title={hasPause ? 'Includes the pause until the run was continued' : undefined}
          >
            {hasPause && 'paused, '}
            {ms < 1_000 ? `${ms} ms` : ms < 60_000 ? `${number(ms / 1_000)} s` : duration(ms)}
          </small>
        )}
      </a>
      {subgraphs.length > 0 && (
        <div className="row wrap subgraphs">
          <Subgraphs links={subgraphs} />
        </div>
      )}
    </div>
  );
}

function Subgraphs({ links }: { links: readonly Link[] }) {
  const route = useRoute();
  const [limit, setLimit] = useState(SUBGRAPHS);
  return (
    <>
      {links.slice(0, limit).map(({ title, step }) => (
        <a key={step} className="badge subgraph" href={hrefOf({ ...route, step })}>
          <WorkflowIcon size={12} /> Subgraph {clipped(title, 40)}
        </a>
      ))}
      {links.length > limit && (
        <button className="link" onClick={() => setLimit(Infinity)}>
          Show all
        </button>
      )}
    </>
  );
}

function Rail({ lanes: { own, ending, passing, hasParent }, width }: { lanes: Lanes; width: number }) {
  const x = (lane: number): number => (lane + 0.5) * LANE_PIXELS;
  const lines = [
    ...passing.map((lane) => `M${x(lane)} 0v9999`),
    ...ending.map((lane) => `M${x(lane)} 0Q${x(lane)} ${DOT_PIXELS} ${x(own)} ${DOT_PIXELS}`),
    hasParent ? `M${x(own)} ${DOT_PIXELS}v9999` : '',
  ];
  return (
    <span className="rail" style={{ width }}>
      <svg aria-hidden>
        <path d={lines.join('')} />
        <circle cx={x(own)} cy={DOT_PIXELS} r={3.5} />
      </svg>
    </span>
  );
}
