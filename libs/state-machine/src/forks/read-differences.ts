import type { DifferencesRequest, ReadOutcome } from '#contracts';
import { readUnmerged } from './unmerged-changes';
import { readNamespace } from '../rows/namespaces';
import { versionAt } from '../history/read-history';
import type { StateReader } from '../store/state-reader';
import { pageOfDifferences } from './difference-pages';
import { refuseCompacted } from '../history/moments';
import { NO_OBJECT } from '../history/object-content';

/** Compares a namespace at two positions. An expired object counts as removed from the commit that removes it. */
export function readDifferences(reader: StateReader, request: DifferencesRequest): ReadOutcome {
  if (request.isForMerge) return readUnmerged(reader, request);
  const { fromSeq, toSeq } = request;
  const refused = refuseCompacted(reader, request.ns, fromSeq) ?? refuseCompacted(reader, request.ns, toSeq);
  if (refused) return refused;
  const namespace = readNamespace(reader, request.ns);
  if (!namespace) return { kind: 'page', objects: [] };
  return pageOfDifferences(reader, namespace, request, (id) => [
    objectAt(reader, namespace.number, id, fromSeq),
    objectAt(reader, namespace.number, id, toSeq),
  ]);
}

function objectAt(reader: StateReader, ns: number, id: Uint8Array, seq: number): Uint8Array {
  const version = seq === 0 ? undefined : versionAt(reader, ns, id, seq);
  return version?.row.isPut ? version.row.json : NO_OBJECT;
}
