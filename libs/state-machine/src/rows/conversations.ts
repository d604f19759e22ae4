// Recognizes the objects in which adapters store conversations. See the FORMAT.md of the LangGraph adapter, and that of the
// session log.
import { decodeUtf8 } from '#codec';
import { findValue } from '../json/json-spans';
import type { ChangeRow } from './change-row';

const LANGGRAPH_ID = /^(thread\/[^/]+)\/(?:[cvx]\/|r$)/;
const SESSION_ID =
  /^(.+?)\/(?:main\/|sub-[^/]+\/)?(?:head$|renewal$|log\/[^/]+\/(?:chunk|part|attachment|operation)\/)/;
/** The JSON of a stream's id, as adapters choose it. */
const STREAM_ID = /^"([\w-]{1,100})"$/;

/** The type of the object by which deletions and erasures find a thread's stream. */
export const STREAM_MARKER_TYPE = 'langgraph.stream';
/** While an object of such a type exists, the writers of a conversation don't renew its other objects. */
export const RENEWAL_TYPES: ReadonlySet<string> = new Set(['langgraph.renewal', 'session.renewal']);

/** Returns the name of the thread or session to which an object belongs. */
export function conversationOf(id: string): string | undefined {
  return (LANGGRAPH_ID.exec(id) ?? SESSION_ID.exec(id))?.[1];
}

/** Like {@link conversationOf}, but only for LangGraph, whose threads alone have content in streams. */
export function threadOf(id: string): string | undefined {
  return LANGGRAPH_ID.exec(id)?.[1];
}

/** Returns the id of the stream that has the content of a thread's object. */
export function contentStreamOf({ id, json, body }: ChangeRow): string | undefined {
  const value = threadOf(decodeUtf8(id)) === undefined ? undefined : findValue(json, body.start, ['stream']);
  return value && STREAM_ID.exec(decodeUtf8(json, value.start, value.end))?.[1];
}
