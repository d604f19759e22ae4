import { QueryCache, QueryClient, QueryClientProvider } from '@tanstack/react-query';
import { type ReactNode, useEffect, useState } from 'react';
import { ApiError, AuthenticationError } from '#client';
import { openSession, type Session, SessionContext } from '../api/session';
import { Command, Problem } from '../widgets/notices';

/** Shows its children once the server accepts the client, and requests a token whenever it doesn't. */
export function SignIn({ children }: { children: ReactNode }) {
  const [state, setState] = useState<{ session: Session; queries: QueryClient } | Error>();
  const open = (token: string | null) =>
    openSession(token).then((session) => setState({ session, queries: createQueries(setState) }), setState);
  useEffect(() => void open(null), []);

  if (state === undefined) return null;
  if (state instanceof Error)
    return <TokenForm error={state} onToken={(token) => void open(token || null)} />;
  return (
    <SessionContext value={state.session}>
      <QueryClientProvider client={state.queries}>{children}</QueryClientProvider>
    </SessionContext>
  );
}

function createQueries(onRejected: (error: Error) => void): QueryClient {
  return new QueryClient({
    queryCache: new QueryCache({
      onError: (error) => error instanceof AuthenticationError && onRejected(error),
    }),
    defaultOptions: {
      // Results can have megabytes, so they are neither cached nor compared. A local node works without a network.
      queries: { gcTime: 0, structuralSharing: false, retry: false, networkMode: 'always' },
      mutations: { networkMode: 'always' },
    },
  });
}

function TokenForm({ error, onToken }: { error: Error; onToken: (token: string) => void }) {
  const [token, setToken] = useState('');
  const isFirst = error instanceof ApiError && error.code === 'token_missing';
  return (
    <main className="sign-in">
      <form
        className="card stack"
        onSubmit={(event) => {
          event.preventDefault();
          onToken(token.trim());
        }}
      >
        <img src="/ui/icon.svg" alt="" width={36} height={36} />
        <h1>Sign in to AgentState</h1>
        <p className="muted">The token stays in the memory of this tab. A reload signs you out.</p>
        <label>
          Token
          <input
            type="password"
            autoFocus
            autoComplete="off"
            onChange={(event) => setToken(event.target.value)}
          />
        </label>
        {!isFirst && <Problem error={error} />}
        <button className="primary">Sign in</button>
        <p className="muted">With the server's key, this command creates a read-only token:</p>
        <Command text="agentstate token mint --ns '*' --ops GET,WATCH" />
      </form>
    </main>
  );
}
