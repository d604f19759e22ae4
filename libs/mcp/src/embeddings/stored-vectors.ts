// The vector of an object is in its body, so that both change in one write. docs/reference/mcp.md has the format.
import { hash } from 'node:crypto';
import { JsonNumber } from '#client';
import { LIMITS } from '#contracts';
import type { Call } from '../call';
import { jsonBytes } from '../results';
import { EmbeddingsError, type EmbeddingsService, type Vector } from './embedder';

interface VectorFields {
  readonly embedding?: unknown;
  /** Identifies the model and the text. It is a number, because a search would find the words of a string. */
  readonly embedding_digest?: unknown;
}

/** The merge patch that removes a vector. */
export const NO_VECTOR: VectorFields = { embedding: null, embedding_digest: null };

/** The longest vector must fit into the same request. */
const MAX_BODY_BYTES = LIMITS.bodyBytes - LIMITS.vectorDimensions * 32;
const BASE64_VECTOR = /^[A-Za-z0-9+/]{64,}={0,2}$/;

const isRecord = (value: unknown): value is VectorFields =>
  typeof value === 'object' && value !== null && !Array.isArray(value) && !(value instanceof JsonNumber);

/** The writer of the field `embedding`. The value of another program is never replaced. */
export type VectorOwner = 'mcp' | 'other' | undefined;

export function vectorOwnerOf(body: unknown): VectorOwner {
  if (!isRecord(body)) return undefined;
  if (body.embedding_digest !== undefined) return 'mcp';
  return (body.embedding ?? null) === null ? undefined : 'other';
}

function withoutFields(body: unknown): object {
  const rest = { ...(body as VectorFields) };
  delete rest.embedding;
  delete rest.embedding_digest;
  return rest;
}

/**
 * Removes the vector from an object for a result. Without a service, the vector of another program stays: a client that
 * reads and replaces the object would lose it.
 */
export function withoutVector<Stored extends object>(object: Stored, hasService: boolean): Stored {
  const { body } = object as { readonly body?: unknown };
  if (!isRecord(body)) return object;
  const { embedding } = body;
  const isVector =
    Array.isArray(embedding) || (typeof embedding === 'string' && BASE64_VECTOR.test(embedding));
  const isHidden = vectorOwnerOf(body) === 'mcp' || (hasService && isVector);
  return isHidden ? { ...object, body: withoutFields(body) } : object;
}

function stringsOf(value: unknown): readonly string[] {
  if (typeof value === 'string') return [value];
  return Array.isArray(value) || isRecord(value) ? Object.values(value).flatMap(stringsOf) : [];
}

/** Returns the text that the vector of a body stands for; empty if the body gets no vector. */
export function textOf(body: unknown): string {
  if (!isRecord(body) || vectorOwnerOf(body) === 'other') return '';
  const content = withoutFields(body);
  return jsonBytes(content) > MAX_BODY_BYTES ? '' : stringsOf(content).join('\n').trim();
}

const digestOf = ({ model }: EmbeddingsService, text: string): number =>
  hash('sha256', `${model}\n${text}`, 'buffer').readUIntBE(0, 6);

export const hasCurrentVector = (service: EmbeddingsService, body: unknown, text: string): boolean =>
  isRecord(body) && body.embedding_digest === digestOf(service, text);

export const fieldsOf = (service: EmbeddingsService, text: string, vector: Vector): VectorFields => ({
  embedding: vector,
  embedding_digest: digestOf(service, text),
});

/** Returns the fields to add to each body, if any. A failure of the service is a warning, so that no memory is lost. */
export async function vectorFields(
  call: Call,
  bodies: readonly unknown[],
): Promise<readonly (VectorFields | undefined)[]> {
  const { embedder } = call;
  if (!embedder) return [];
  const texts = bodies.map(textOf);
  try {
    const vectors = [...(await embedder.vectorsOf(texts.filter((text) => text !== '')))];
    return texts.map((text) =>
      text === '' ? undefined : fieldsOf(embedder.service, text, vectors.shift()!),
    );
  } catch (error) {
    if (!(error instanceof EmbeddingsError)) throw error;
    call.warning = `Stored, but only a search by words finds it until the user runs "agentstate mcp --add-vectors": ${error.message}`;
    return [];
  }
}

/** Returns the body for a put. If it is a copy of a stored body, its vector may be that of another text. */
export async function withVector(call: Call, given: unknown): Promise<unknown> {
  const body = vectorOwnerOf(given) === 'mcp' ? withoutFields(given) : given;
  const [fields] = await vectorFields(call, [body]);
  return fields ? { ...(body as object), ...fields } : body;
}
