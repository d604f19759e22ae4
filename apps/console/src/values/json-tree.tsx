import { useMemo, useState } from 'react';
import { clipped, firstKeys, isContainer, preview } from './json';

const MEMBERS = 40;
const CHARACTERS = 600;

/** Shows a value. Members and long texts are drawn on demand. */
export function JsonTree({ value }: { value: unknown }) {
  return (
    <div className="json">{isContainer(value) ? <Members value={value} /> : <Scalar value={value} />}</div>
  );
}

function Members({ value }: { value: Readonly<Record<string, unknown>> }) {
  const [limit, setLimit] = useState(MEMBERS);
  const keys = useMemo(() => firstKeys(value, limit + 1), [value, limit]);
  if (keys.length === 0) return preview(value);
  return (
    <>
      {keys.slice(0, limit).map((key) => (
        <Member key={key} name={clipped(key, 100)} value={value[key]} />
      ))}
      {keys.length > limit && (
        <button className="link" onClick={() => setLimit(limit + 5 * MEMBERS)}>
          Show more
        </button>
      )}
    </>
  );
}

function Member({ name, value }: { name: string; value: unknown }) {
  const [isOpen, setIsOpen] = useState(false);
  if (!isContainer(value))
    return (
      <div>
        <bdi className="muted">{name}:</bdi> <Scalar value={value} />
      </div>
    );
  return (
    <details onToggle={(event) => setIsOpen(event.currentTarget.open)}>
      <summary>
        <bdi className="muted">{name}:</bdi> {!isOpen && preview(value, 40)}
      </summary>
      {isOpen && <Members value={value} />}
    </details>
  );
}

function Scalar({ value }: { value: unknown }) {
  const [limit, setLimit] = useState(CHARACTERS);
  if (typeof value !== 'string') return <span className="literal">{preview(value)}</span>;
  return (
    <>
      <bdi className="string">"{clipped(value, limit)}"</bdi>{' '}
      {value.length > limit && (
        <button className="link" onClick={() => setLimit(limit + 20 * CHARACTERS)}>
          Show more
        </button>
      )}
    </>
  );
}
