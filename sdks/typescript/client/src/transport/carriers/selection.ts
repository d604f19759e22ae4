import type { Transport } from '../transport.js';
import { ChannelTransport } from './channels.js';
import { DispatcherTransport } from './dispatcher.js';
import { FetchTransport } from './fetch.js';
import { type Dispatcher, isPlainAgent, isTraced, nodeDispatcher } from './runtime.js';

/** Whether the global `fetch` has reached a server. A mock that looks like the built-in function never does. */
let hasReachedServer = false;

/** Looks up the global `fetch` for each request, because a program may replace it at any time. */
const globalFetch = new FetchTransport(async (url, init) => {
  const response = await globalThis.fetch(url, init);
  // A response that a program has constructed has the type `default`.
  hasReachedServer ||= response.type === 'basic';
  return response;
});

/** Like the connections of a dispatcher, its channels serve all clients of the process. */
const channelsByDispatcher = new WeakMap<Dispatcher, Transport>();

/** Returns the transport of a client: the program's own `fetch`, or else the fastest carrier for each request. */
export function transportFor(fetch: typeof globalThis.fetch | undefined): Transport {
  if (fetch) return new FetchTransport(fetch);
  return {
    handleRequest: (request) => (request.streams ? globalFetch : fastestCarrier()).handleRequest(request),
  };
}

/** Each carrier skips a layer of the one before it, so it is used only while the program has put nothing into that layer. */
function fastestCarrier(): Transport {
  const dispatcher = hasReachedServer ? nodeDispatcher() : undefined;
  if (dispatcher === undefined) return globalFetch;
  const http = new DispatcherTransport(dispatcher);
  if (!isPlainAgent(dispatcher) || isTraced()) return http;
  const channels = channelsByDispatcher.get(dispatcher) ?? new ChannelTransport(http);
  channelsByDispatcher.set(dispatcher, channels);
  return channels;
}
