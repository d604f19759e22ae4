import { createContext, useContext } from 'react';
import { Client } from '#client';

export type Operation = 'GET' | 'PUT' | 'DELETE' | 'WATCH' | 'LEASE' | 'ANSWER' | 'ADMIN';

/** The response of `GET /v1/token`. */
interface TokenView {
  readonly sub?: string;
  readonly grants: readonly { readonly ns: readonly string[]; readonly ops: readonly Operation[] }[];
}

/** A client and its permissions. The token exists only inside the client. */
export interface Session {
  readonly client: Client;
  readonly actor: string | undefined;
  readonly hasToken: boolean;
  readonly isAdmin: boolean;
  /** Whether the token has `PUT` for any namespace. */
  readonly mayWrite: boolean;
  /** The namespaces and patterns for which the token has `GET`. */
  readonly readable: readonly string[];
  /** Only decides which controls are shown; the server checks every request. */
  readonly may: (operation: Operation, ns: string) => boolean;
}

/** Throws `AuthenticationError` if the server needs another token. */
export async function openSession(token: string | null): Promise<Session> {
  // Views repeat their reads, so an early error is better than a long series of retries.
  const client = new Client(location.origin, {
    token,
    actor: 'console',
    retry: { maxRetries: 2 },
    exactNumbers: true,
  });
  const { sub: actor, grants } = (await client.request('GET', '/v1/token')).json as TokenView;
  const may: Session['may'] = (operation, name) =>
    grants.some(({ ns, ops }) => ops.includes(operation) && ns.some((pattern) => matches(pattern, name)));
  const isAdmin = grants.some(({ ns, ops }) => ops.includes('ADMIN') && ns.includes('admin://global'));
  const mayWrite = grants.some(({ ops }) => ops.includes('PUT'));
  const granted = grants.flatMap(({ ns, ops }) => (ops.includes('GET') ? ns : []));
  const readable = [...new Set(granted)].filter((ns) => ns !== 'admin://global');
  return { client, actor, hasToken: token !== null, isAdmin, mayWrite, readable, may };
}

export const matches = (pattern: string, ns: string): boolean =>
  pattern.endsWith('*') ? ns.startsWith(pattern.slice(0, -1)) : ns === pattern;

export const SessionContext = createContext<Session | undefined>(undefined);
export const useSession = (): Session => useContext(SessionContext)!;
