import type { StoredObject } from '#client';
import { hrefOf, useRoute } from '../shell/route';
import { type End, relationOf } from './graph';

/** Each row reads as a sentence, and links to both its entities. */
export function RelationTable({ objects }: { objects: readonly StoredObject[] }) {
  return (
    <div className="scroll">
      <table className="relations" aria-label="Relations">
        <thead>
          <tr>
            <th>From</th>
            <th>Relation</th>
            <th>To</th>
          </tr>
        </thead>
        <tbody>
          {objects.map((object) => {
            const { from, relationType, to } = relationOf(object);
            return (
              <tr key={object.id}>
                <EndCell end={from} />
                <td className="muted" title={relationType}>
                  <bdi>{relationType}</bdi>
                </td>
                <EndCell end={to} />
              </tr>
            );
          })}
        </tbody>
      </table>
    </div>
  );
}

function EndCell({ end: { id, name } }: { end: End }) {
  const route = useRoute();
  return (
    <td title={name}>
      <a className={route.id === id ? undefined : 'link'} href={hrefOf({ ...route, id })}>
        <bdi>{name}</bdi>
      </a>
    </td>
  );
}
