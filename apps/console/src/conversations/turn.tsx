import { CheckIcon, CodeIcon, FileIcon, type Icon, LightBulbIcon, ToolsIcon } from '@primer/octicons-react';
import { memo, type ReactNode, useMemo, useState } from 'react';
import { stringifyJson } from '#client';
import { clock, number } from '../values/format';
import { clipped, isContainer, preview } from '../values/json';
import { JsonTree } from '../values/json-tree';
import { Copy } from '../widgets/notices';
import { parsed } from './fields';
import { Markdown } from './markdown';
import type { Part } from './transcript';
import type { Result, Turn } from './turns';

const SPEAKERS = { user: 'User', assistant: 'Assistant', system: 'System', tool: 'Tool' };
const PARTS = 50;
const CHARACTERS = 4_000;
/** Longer texts are not tried as JSON. */
const JSON_CHARACTERS = 1_000_000;

interface TurnProps {
  readonly turn: Turn;
  /** Identifies the turn in `opened`. */
  readonly place: string;
  readonly opened: Map<string, boolean>;
  /** The ids of the calls that wait for an approval. */
  readonly awaited: readonly (string | undefined)[] | undefined;
}

export const TurnView = memo(function TurnView({ turn, place, opened, awaited }: TurnProps) {
  const { role, name, parts, results, model, usage, ts, continues } = turn;
  const [limit, setLimit] = useState(PARTS);
  const speaker = name ? clipped(name, 60) : SPEAKERS[role];
  return (
    <article className={`turn ${role}${continues ? ' continues' : ''}`} aria-label={speaker}>
      {!continues && (
        <header className="row">
          <bdi className="speaker">{speaker}</bdi>
          {model && <small className="clip">{clipped(model, 60)}</small>}
          {ts && Date.parse(ts) > 0 && <small title={ts}>{clock(ts)}</small>}
        </header>
      )}
      <div className="parts">
        {parts.slice(0, limit).map((part, at) => (
          <PartView
            key={at}
            part={part}
            isVerbatim={role !== 'assistant'}
            result={results[at]}
            isAwaited={part.kind === 'call' && awaited?.includes(part.id) === true}
            memory={[opened, `${place} ${at}`]}
          />
        ))}
        {parts.length > limit && (
          <button className="link" onClick={() => setLimit(limit + 4 * PARTS)}>
            Show more
          </button>
        )}
      </div>
      {usage && (
        <small className="usage">
          {number(usage.input)} in · {number(usage.output)} out tokens
        </small>
      )}
    </article>
  );
});

type Memory = readonly [opened: Map<string, boolean>, key: string];

function PartView({
  part,
  isVerbatim,
  result,
  isAwaited,
  memory,
}: {
  part: Part;
  isVerbatim: boolean;
  result: Result | undefined;
  isAwaited: boolean;
  memory: Memory;
}) {
  switch (part.kind) {
    case 'text':
      return <Markdown text={part.text} isVerbatim={isVerbatim} />;
    case 'file':
      return (
        <p className="row muted">
          <FileIcon /> {clipped(part.label, 200)}
        </p>
      );
    case 'reasoning':
      return (
        <Fold icon={LightBulbIcon} title="Reasoning" hint={clipped(part.text, 200)} memory={memory}>
          <Markdown text={part.text} />
        </Fold>
      );
    case 'data':
      return (
        <Fold icon={CodeIcon} title={part.label} hint={preview(part.value, 120)} memory={memory}>
          <Value title="Content" value={part.value} />
        </Fold>
      );
    case 'result':
      return (
        <Fold
          icon={ToolsIcon}
          title="Result"
          hint={lineOf(part.output)}
          badge={<Outcome result={part} />}
          memory={memory}
        >
          <Value title="Result" value={part.output} />
        </Fold>
      );
    case 'call':
      return (
        <Fold
          icon={ToolsIcon}
          title={part.name}
          hint={lineOf(part.input)}
          badge={<Outcome result={result} isAwaited={isAwaited} />}
          second={result && lineOf(result.output)}
          memory={memory}
        >
          <Value title="Arguments" value={part.input} />
          {result && <Value title="Result" value={result.output} />}
        </Fold>
      );
  }
}

function Outcome({ result, isAwaited }: { result: Result | undefined; isAwaited?: boolean }) {
  if (!result)
    return (
      <span className={isAwaited ? 'badge warn' : 'badge'}>
        {isAwaited ? 'Needs approval' : 'No result yet'}
      </span>
    );
  return result.isError ? (
    <span className="badge bad">Error</span>
  ) : (
    <CheckIcon className="succeeded" aria-label="Done" />
  );
}

interface FoldProps {
  readonly icon: Icon;
  readonly title: string;
  readonly hint: string;
  /** A second line while it is closed. */
  readonly second?: string;
  readonly badge?: ReactNode;
  readonly memory: Memory;
  readonly children: ReactNode;
}

function Fold({ icon: Picture, title, hint, second, badge, memory: [opened, key], children }: FoldProps) {
  const [isOpen, setIsOpen] = useState(opened.get(key) ?? false);
  return (
    <details
      className="fold"
      open={isOpen}
      onToggle={({ currentTarget: { open } }) => {
        opened.set(key, open);
        setIsOpen(open);
      }}
    >
      <summary>
        <span className="row">
          <Picture size={14} />
          <bdi className="name clip">{clipped(title, 80)}</bdi>
          <bdi className="hint clip grow">{!isOpen && hint}</bdi>
          {badge}
        </span>
        {second && !isOpen && <bdi className="hint second clip">{second}</bdi>}
      </summary>
      {isOpen && <div className="stack">{children}</div>}
    </details>
  );
}

/** Arguments and results are often JSON in a string. */
function unwrapped(value: unknown): unknown {
  if (typeof value !== 'string' || value.length > JSON_CHARACTERS || !/^\s*[[{]/.test(value)) return value;
  return parsed(value) ?? value;
}

function lineOf(stored: unknown): string {
  const value = typeof stored === 'string' && stored.length > CHARACTERS ? stored : unwrapped(stored);
  return typeof value === 'string' ? clipped(value, 200) : preview(value, 120);
}

function Value({ title, value: stored }: { title: string; value: unknown }) {
  const value = useMemo(() => unwrapped(stored), [stored]);
  const [limit, setLimit] = useState(CHARACTERS);
  const text = typeof value === 'string' ? value : preview(value);
  return (
    <div>
      <div className="row label">
        <small className="grow">{title}</small>
        <Copy
          label={`Copy the ${title.toLowerCase()}`}
          text={() => (typeof stored === 'string' ? stored : stringifyJson(stored, 2))}
        />
      </div>
      <div className="bounded" tabIndex={0}>
        {isContainer(value) ? (
          <JsonTree value={value} />
        ) : (
          <pre className="json">
            {clipped(text, limit)}{' '}
            {text.length > limit && (
              <button className="link" onClick={() => setLimit(limit + 10 * CHARACTERS)}>
                Show more
              </button>
            )}
          </pre>
        )}
      </div>
    </div>
  );
}
