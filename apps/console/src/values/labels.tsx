import { type CSSProperties, useState } from 'react';
import { useInterval } from '../api/changes';
import { duration } from './format';

/** A color that depends only on the text. Names that differ in their last digit get distant hues. */
function tint(text: string): CSSProperties {
  let hue = 0;
  for (const character of text) hue = (hue * 31 + character.charCodeAt(0) * 137) % 360;
  return { '--hue': hue } as CSSProperties;
}

/** Common states have fixed colors, so that a failure is never green. */
const STATES = Object.entries({
  good: /^(done|completed?|succeeded|success|ok)$/i,
  warn: /^(running|pending|waiting|blocked)$/i,
  bad: /^(failed|failure|error|rejected)$/i,
});

export function Tag({ name, text }: { name?: string; text: string }) {
  const [tone = 'tinted'] = STATES.find(([, words]) => words.test(text)) ?? [];
  return (
    <bdi className={`badge ${tone}`} style={tint(text)}>
      {name && `${name}: `}
      {text}
    </bdi>
  );
}

export function Author({ name }: { name: string | undefined }) {
  if (name === undefined) return <span className="muted">No author</span>;
  return (
    <bdi className="author clip" style={tint(name)} title={name}>
      {name}
    </bdi>
  );
}

export function useNow(): number {
  const [, setTick] = useState(0);
  useInterval(() => setTick((tick) => tick + 1), 1_000);
  return Date.now();
}

/** A time relative to the browser's clock. */
export function Relative({ ts }: { ts: string }) {
  const ms = Date.parse(ts) - useNow();
  const text = ms > 0 ? `in ${duration(ms)}` : `${duration(-ms)} ago`;
  return (
    <time dateTime={ts} title={ts}>
      {Math.abs(ms) < 1_000 ? 'now' : text}
    </time>
  );
}

/** A figure that leads to its details. */
interface LinkedFigure {
  readonly text: string;
  readonly href: string;
  readonly tone?: 'warn' | 'bad' | false;
}

export function Stats({ values }: { values: Readonly<Record<string, string | LinkedFigure>> }) {
  return (
    <dl className="stats">
      {Object.entries(values).map(([name, value]) => (
        <div className="card" key={name}>
          <dt>{name}</dt>
          <dd>
            {typeof value === 'string' ? (
              value
            ) : (
              <a className={value.tone || undefined} href={value.href} aria-label={`${name}: ${value.text}`}>
                {value.text}
              </a>
            )}
          </dd>
        </div>
      ))}
    </dl>
  );
}
