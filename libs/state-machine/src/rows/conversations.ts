// Recognizes the objects in which adapters store conversations. See the FORMAT.md of the LangGraph adapter, and that of the
// session log.

const LANGGRAPH_ID = /^(thread\/[^/]+)\/(?:[cvx]\/|r$)/;
const SESSION_ID =
  /^(.+?)\/(?:main\/|sub-[^/]+\/)?(?:head$|renewal$|log\/[^/]+\/(?:chunk|part|attachment|operation)\/)/;

/** The type of the object by which deletions and erasures find a thread's stream. */
export const STREAM_MARKER_TYPE = 'langgraph.stream';
/** While an object of such a type exists, the writers of a conversation don't renew its other objects. */
export const RENEWAL_TYPES: ReadonlySet<string> = new Set(['langgraph.renewal', 'session.renewal']);

/** Returns the name of the thread or session to which an object belongs. */
export function conversationOf(id: string): string | undefined {
  return (LANGGRAPH_ID.exec(id) ?? SESSION_ID.exec(id))?.[1];
}
