// Deletes a whole thread. Its head becomes a mark of the deletion, so no write succeeds until the last object is gone.
import { headId, streamPrefix, threadPrefix } from './ids.js';
import { ignoreChanged } from './responses.js';
import { BATCH_OPERATIONS, STREAM, type ThreadObjects } from './thread-objects.js';

export const DELETION = 'langgraph.deletion';

export async function deleteThread(
  objects: ThreadObjects,
  threadId: string,
  condition?: { readonly if_none_match: '*' },
): Promise<void> {
  const mark = { op: 'put', id: headId(threadId), type: DELETION, ...condition } as const;
  await finishDeletion(objects, threadId, await objects.write(threadId, [mark]));
}

/** Any client may do this, also at the same time as others. */
export async function finishDeletion(objects: ThreadObjects, threadId: string, seq: number): Promise<void> {
  for (let markSeq = seq; ;) {
    try {
      if (await deletePage(objects, threadId, markSeq)) return;
    } catch (error) {
      ignoreChanged(error);
      const [mark] = await objects.get([headId(threadId)]);
      if (mark?.type !== DELETION) return;
      markSeq = mark.commit_seq;
    }
  }
}

/** Deletes in the order of the ids, so an interruption leaves no checkpoint without its values. */
async function deletePage(objects: ThreadObjects, threadId: string, markSeq: number): Promise<boolean> {
  const page = await objects.query({ prefix: threadPrefix(threadId), fields: [] }, BATCH_OPERATIONS);
  const streams = page.filter(({ type }) => type === STREAM);
  // A rewind may have put the head back in the place of the mark. The check then fails.
  const others = page.filter(({ id, type }) => type !== STREAM && id !== headId(threadId));
  const isLast = page.length < BATCH_OPERATIONS && streams.length === 0;
  await objects.write(threadId, [
    { op: isLast ? 'delete' : 'check', id: headId(threadId), if_match: markSeq },
    ...others.map(({ id }) => ({ op: 'delete', id }) as const),
  ]);
  for (const { id } of streams)
    await objects.deleteStream(threadId, id.slice(streamPrefix(threadId).length), headId(threadId), markSeq);
  return isLast;
}
