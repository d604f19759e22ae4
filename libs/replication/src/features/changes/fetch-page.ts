import { type MemberId, ReplacedDetail } from '#contracts';
import { limitedDetail } from '#state-machine';
import { PeerKind } from '../../protocol/peer-kinds';
import { HISTORY_LIMITS } from './history-limits';
import {
  type ChangesRequest,
  type ChangesResponse,
  decodeChangesResponse,
  encodeRequest,
} from './history-messages';
import type { ReplicaClient } from './replica-client';

/** Fetches a page of whole batches from `relay` if it is given, otherwise from a node with a replica. */
export async function fetchPage(
  client: ReplicaClient,
  request: ChangesRequest,
  relay?: MemberId,
): Promise<ChangesResponse> {
  const asked = relay === undefined ? request : { ...request, relay: true };
  const question = encodeRequest({ ...asked, skip: 0 });
  const timeoutMs = request.waitMs + HISTORY_LIMITS.answerTimeoutMs;
  const { by, answer } =
    relay === undefined
      ? await client.ask(request.group, PeerKind.changes, question, timeoutMs)
      : { by: relay, answer: await client.askOne(relay, PeerKind.changes, question, timeoutMs) };
  return completed(decodeChangesResponse(answer), asked, (part) =>
    client.askOne(by, PeerKind.changes, encodeRequest(part), HISTORY_LIMITS.answerTimeoutMs),
  );
}

/** Requests the remaining parts of a page's last batch. Omits the batch if it has left the history. */
async function completed(
  first: ChangesResponse,
  request: ChangesRequest,
  ask: (part: ChangesRequest) => Promise<Uint8Array>,
): Promise<ChangesResponse> {
  const last = first.batches.at(-1);
  if (last === undefined || last.commitSeq <= first.through) return first;
  const earlier = first.batches.slice(0, -1);
  const from = last.commitSeq;
  let { events } = last;
  for (;;) {
    const replacedBytes = events.reduce((sum, { replaced }) => sum + (replaced?.object?.length ?? 0), 0);
    const detail = limitedDetail(request.detail ?? ReplacedDetail.none, replacedBytes);
    const part = decodeChangesResponse(
      await ask({ ...request, detail, from, maxBytes: 0, waitMs: 0, seen: from, skip: events.length }),
    );
    const [batch] = part.batches;
    if (batch === undefined || part.firstAvailable > from)
      return { ...part, through: first.through, batches: earlier };
    events = events.concat(batch.events);
    if (part.through >= from) return { ...part, batches: [...earlier, { ...batch, events }] };
  }
}
