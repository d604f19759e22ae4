import { AgentStateError, type ApiError } from '@agentstate/client';

/** A client with a session would otherwise miss the writes of other workers. */
export const LATEST = { consistency: 'linearizable' } as const;

/** Compares codes, because `instanceof` fails if a program loads the client both as ESM and as CommonJS. */
export const hasCode = (error: unknown, ...codes: readonly string[]): boolean =>
  codes.includes((error as Partial<ApiError> | undefined)?.code ?? '');

/** Ignores the error of a request for something that another client has changed or deleted. */
export function ignoreChanged(error: unknown): undefined {
  if (!hasCode(error, 'not_found', 'precondition_failed')) throw error;
}

/** Like `instanceof AgentStateError`, but compares the names of classes, for the same reason as {@link hasCode}. */
export const isFromClient = (error: unknown): boolean =>
  error instanceof Error &&
  (error.constructor.name === AgentStateError.name || isFromClient(Object.getPrototypeOf(error)));
