// Deletes a thread as the savers do: a mark replaces its head, so that no write succeeds until the last object is gone.
import { type Namespace, PreconditionFailedError } from '#client';
import { DELETION, headId } from './thread-objects';

const BATCH_OBJECTS = 120;

export async function deleteThread(objects: Namespace, prefix: string): Promise<void> {
  const head = headId(prefix);
  const { commit_seq: if_match } = await objects.put({ id: head, type: DELETION });
  const check = { op: 'check', id: head, if_match } as const;
  try {
    for await (const { items } of objects
      .query({ prefix, fields: [] }, { pageSize: BATCH_OBJECTS })
      .pages()) {
      // Only objects that were listed while the mark existed belong to the deleted thread.
      await objects.batch([check]);
      for (const { id, type } of items)
        if (type === 'langgraph.stream') await objects.stream(id.slice(`${prefix}x/`.length)).delete();
      await objects.batch([
        check,
        ...items.filter(({ id }) => id !== head).map(({ id }) => ({ op: 'delete', id }) as const),
      ]);
    }
    await objects.batch([{ ...check, op: 'delete' }]);
  } catch (error) {
    // A saver that finds the mark completes the deletion.
    if (!(error instanceof PreconditionFailedError)) throw error;
  }
}
