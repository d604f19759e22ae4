// The workload of all runs: objects of one size, with a limited number of ids.
export const NAMESPACE = 'agent://bench';
const OBJECTS_PATH = `/v1/${encodeURIComponent(NAMESPACE)}/objects`;
export const CONNECTIONS = 64;
export const BODY_BYTES = 300;
/** Number of ids; small enough to store them all before reads are measured. */
export const KEYS = 10_000;

export interface LoadRequest {
  readonly method: 'GET' | 'PUT' | 'POST' | 'PATCH';
  readonly path: string;
  /** JSON on one line. */
  readonly body?: string;
  /** Default: `application/json`. */
  readonly contentType?: string;
}

export const objectPath = (key: number | string): string => `${OBJECTS_PATH}/object-${key}`;

/** Builds a request body of exactly {@link BODY_BYTES}: a task with some text. */
export function requestBody(key: number): string {
  const empty = JSON.stringify({ type: 'task', tags: { kind: 'bench' }, body: { step: key, text: '' } });
  const text = 'x'.repeat(BODY_BYTES - empty.length);
  return JSON.stringify({ type: 'task', tags: { kind: 'bench' }, body: { step: key, text } });
}

export const putObject = (key: number): LoadRequest => ({
  method: 'PUT',
  path: objectPath(key),
  body: requestBody(key),
});

export const getObject = (key: number): LoadRequest => ({ method: 'GET', path: objectPath(key) });

/** Builds one request for each of the {@link KEYS} ids. */
export const forEachKey = (request: (key: number) => LoadRequest): readonly LoadRequest[] =>
  Array.from({ length: KEYS }, (_, key) => request(key));

/** V8 optimizes the code of a node during its first calls, however long these take. */
export const WARM_UP_CALLS = 30_000;
