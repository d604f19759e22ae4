import { memo, useState } from 'react';
import type { PutObject, StoredObject } from '#client';
import { clipped, differences, excerpts, isRecord } from './json';

const FIELDS = 8;
type Side = StoredObject | null | undefined;

/** The fields that a put needs to write this version again. */
export function contentOf({ type, tags, body, ttl_seconds, not_before, parents }: StoredObject): PutObject {
  return { type, tags, body, ttl_seconds, not_before, parents: parents.length > 0 ? parents : undefined };
}

/** An absent side has the shape of the other one, so that each field gets its own line. */
const compared = (side: Side, other: Side) =>
  side
    ? { attempts: side.attempts, ...contentOf(side) }
    : { tags: {}, body: isRecord(other?.body) ? {} : undefined };

/** The changed fields between two versions of an object. */
export const ObjectDiff = memo(function ObjectDiff({ before, after }: { before: Side; after: Side }) {
  return <ValueDiff before={compared(before, after)} after={compared(after, before)} />;
});

export function ValueDiff({ before, after }: { before: unknown; after: unknown }) {
  const [limit, setLimit] = useState(FIELDS);
  const found = differences(before, after, limit + 1);
  if (found.length === 0) return <small>The content is the same.</small>;
  return (
    <div className="diff">
      {found.slice(0, limit).map((difference, index) => {
        const [old, current] = excerpts(difference, 160);
        return (
          <div key={index}>
            <bdi className="muted">{clipped(difference.path, 120)}</bdi>
            <span>
              {old && <del className="bad">{old}</del>}
              {old && current && ' → '}
              {current && <ins className="good">{current}</ins>}
            </span>
          </div>
        );
      })}
      {found.length > limit && (
        <button type="button" className="link" onClick={() => setLimit(limit + 10 * FIELDS)}>
          Show more
        </button>
      )}
    </div>
  );
}
