import { setTimeout } from 'node:timers/promises';
import { NotFoundError, PayloadTooLargeError, PreconditionFailedError, type StoredObject } from '#client';
import type { Target } from '../call';
import { ENTITIES, ENTITY, RELATIONS } from '../graph/layout';
import { MCP_LIMITS } from '../limits';
import { Embedder, EmbeddingsError, type EmbeddingsService, type Pause } from './embedder';
import { fieldsOf, hasCurrentVector, textOf, vectorOwnerOf } from './stored-vectors';

interface AddOptions {
  readonly prefix?: string;
  /** Receives the objects that keep lacking a vector. */
  readonly skipped: (id: string, reason: string) => void;
  /** Receives each pause before a retry. */
  readonly retrying: (seconds: number, reason: string) => void;
}

/**
 * Gives objects a vector unless they have one for their text and this model, and returns their number. An interrupted run
 * can be repeated.
 */
export async function addVectors(
  { client, ns }: Target,
  service: EmbeddingsService,
  { prefix, skipped, retrying }: AddOptions,
): Promise<number> {
  const objects = client.namespace(ns);
  let added = 0;
  const pause: Pause = (seconds, reason) => {
    retrying(seconds, reason);
    return setTimeout(seconds * 1_000);
  };
  const add = async (group: readonly StoredObject[]): Promise<void> => {
    const embedder = new Embedder(service, undefined, MCP_LIMITS.addVectorsSeconds, pause);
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
      if (!(error instanceof EmbeddingsError && (await isCausedByTexts(error, service)))) throw error;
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

/** Status 500 or an invalid vector can result from one text, or from a broken service. A plain text decides. */
async function isCausedByTexts(
  { isAboutTexts, refusal }: EmbeddingsError,
  service: EmbeddingsService,
): Promise<boolean> {
  if (isAboutTexts || (refusal?.status !== 500 && refusal?.status !== 200)) return isAboutTexts;
  return new Embedder(service).vectorsOf(['test']).then(
    () => true,
    () => false,
  );
}

/** The text that the tools embed when they write this object. */
function embeddedText({ id, body }: StoredObject): string {
  if (id.startsWith(RELATIONS) || vectorOwnerOf(body) === 'other') return '';
  return textOf((id.startsWith(ENTITIES) && ENTITY.safeParse(body).data) || body);
}
