import { NotFoundError, PayloadTooLargeError, PreconditionFailedError, type StoredObject } from '#client';
import type { Target } from '../call';
import { ENTITIES, ENTITY, RELATIONS } from '../graph/layout';
import { MCP_LIMITS } from '../limits';
import { Embedder, EmbeddingsError, type EmbeddingsService } from './embedder';
import { fieldsOf, hasCurrentVector, textOf, vectorOwnerOf } from './stored-vectors';

/**
 * Gives objects a vector unless they have one for their text and this model, and returns their number. An interrupted run
 * can be repeated. `skipped` receives the objects that keep lacking one.
 */
export async function addVectors(
  { client, ns }: Target,
  service: EmbeddingsService,
  { prefix, skipped }: { readonly prefix?: string; readonly skipped: (id: string, reason: string) => void },
): Promise<number> {
  const objects = client.namespace(ns);
  let added = 0;
  const add = async (group: readonly StoredObject[]): Promise<void> => {
    const embedder = new Embedder(service, undefined, MCP_LIMITS.addVectorsSeconds);
    const texts = group.map(embeddedText);
    try {
      const vectors = await embedder.vectorsOf(texts);
      for (const [at, { id, commit_seq: ifMatch }] of group.entries()) {
        try {
          await objects.patch(id, { body: fieldsOf(service, texts[at]!, vectors[at]!) }, { ifMatch });
          added++;
        } catch (error) {
          if (error instanceof PreconditionFailedError) skipped(id, 'another client has just changed it');
          else if (error instanceof PayloadTooLargeError) skipped(id, 'it would be too large');
          else if (!(error instanceof NotFoundError)) throw error;
        }
      }
    } catch (error) {
      if (!(error instanceof EmbeddingsError && error.isAboutTexts)) throw error;
      // One text that the service rejects must not block all others.
      if (group.length === 1) skipped(group[0]!.id, error.message);
      else for (const object of group) await add([object]);
    }
  };
  for await (const { items } of objects.query({ prefix }, { pageSize: MCP_LIMITS.embeddedTexts }).pages()) {
    const due = items.filter((object) => {
      const text = embeddedText(object);
      if (text === '' || hasCurrentVector(service, object.body, text)) return false;
      if (object.ttl_seconds !== undefined) skipped(object.id, 'a write would restart its time to live');
      return object.ttl_seconds === undefined;
    });
    await add(due);
  }
  return added;
}

/** The text that the tools embed when they write this object. */
function embeddedText({ id, body }: StoredObject): string {
  if (id.startsWith(RELATIONS) || vectorOwnerOf(body) === 'other') return '';
  return textOf((id.startsWith(ENTITIES) && ENTITY.safeParse(body).data) || body);
}
