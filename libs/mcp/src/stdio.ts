import type { JSONRPCMessage, RequestId, Server } from '@modelcontextprotocol/server';
import { serveStdio, StdioServerTransport } from '@modelcontextprotocol/server/stdio';
import { messageOf, type Target } from './call';
import { markingLines, unmarkingMessages, withNumbers } from './exact-numbers';
import { createServer } from './server';
import { LISTEN, listenError, type Subscriber, Subscriptions } from './subscriptions';
import { Turns } from './turns';

/** Serves one client on stdin and stdout, and resolves when stdin ends. `log` must not write to stdout. */
export function serveOverStdio(target: Target, log: (line: string) => void): Promise<void> {
  const onerror = (error: unknown): void => log(messageOf(error));
  const subscriptions = new Subscriptions(target);
  let server: Server | undefined;
  const updated = (uri: string): void => void server?.sendResourceUpdated({ uri }).catch(onerror);
  const session: Subscriber = { updated, failed: (error) => log(`subscriptions ended: ${messageOf(error)}`) };
  const host = {
    // A model may send `create_entities` and `add_observations` together, so calls keep their order.
    turns: new Turns(1),
    subscribe: (uri: string) => subscriptions.add(session, [uri]),
    unsubscribe: (uri: string) => subscriptions.remove(session, uri),
  };
  const [input, output] = [markingLines(), unmarkingMessages()];
  process.stdin.on('error', onerror).pipe(input);
  output.pipe(process.stdout);
  const transport = new StdioServerTransport(input, output);
  serveStdio(() => (server = createServer(target, host)), { transport, onerror });

  // The library acknowledges `subscriptions/listen` without calling the server, but the watch must be open by then.
  const { onmessage: deliver, onclose } = transport;
  const listeners = new Map<unknown, Subscriber>();
  const cancel = (id: unknown): void => {
    const listener = listeners.get(id);
    if (listener) subscriptions.remove(listener);
    listeners.delete(id);
  };
  const listen = (message: JSONRPCMessage, id: RequestId, uris: readonly string[]): void => {
    const failed = (error: unknown): void => {
      transport.onmessage?.({ jsonrpc: '2.0', method: 'notifications/cancelled', params: { requestId: id } });
      transport.send(listenError(id, error)).catch(onerror);
    };
    const listener = { updated, failed };
    listeners.set(id, listener);
    subscriptions.add(listener, uris).then(() => listeners.has(id) && deliver?.(message), failed);
  };
  transport.onmessage = (message) => {
    const request = LISTEN.safeParse(message).data;
    if (request) return listen(message, request.id, request.params.notifications.resourceSubscriptions);
    if ('method' in message && message.method === 'notifications/cancelled')
      cancel(message.params?.['requestId']);
    deliver?.(withNumbers(message));
  };
  return new Promise((resolve) => {
    transport.onclose = () => {
      onclose?.();
      process.stdin.unpipe(input).pause();
      subscriptions.clear();
      resolve();
    };
  });
}
