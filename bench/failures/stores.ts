import { Client } from '#client';
import type { Etcd3Class } from '../sdk/clients';
import { NAMESPACE } from '../workload';

/** A client library with its default options. */
export interface Store {
  put(id: string, text: string): Promise<unknown>;
  get(id: string): Promise<unknown>;
  watch(prefix: string, onPut: (id: string) => void): void;
  /** Ends all calls. */
  stop(): Promise<void>;
}

export function agentstateStore(urls: string[]): Store {
  const objects = new Client(urls, { token: null }).namespace(NAMESPACE);
  const stopping = new AbortController();
  const { signal } = stopping;
  const follow = async (prefix: string, onPut: (id: string) => void): Promise<void> => {
    for await (const event of objects.watch({ prefix, signal })) if (event.type === 'PUT') onPut(event.id);
  };
  return {
    put: (id, body) => objects.put({ id, body }, { signal }),
    get: (id) => objects.get(id, { signal }),
    // A watch that has failed shows as missing events.
    watch: (prefix, onPut) => void follow(prefix, onPut).catch(() => undefined),
    stop: () => Promise.resolve(stopping.abort()),
  };
}

export function etcdStore(Etcd3: Etcd3Class, hosts: string[]): Store {
  const client = new Etcd3({ hosts });
  return {
    put: (id, text) => client.put(id).value(JSON.stringify(text)).exec(),
    get: (id) => client.get(id).json(),
    watch: (prefix, onPut) =>
      void client
        .watch()
        .prefix(prefix)
        .watcher()
        .on('put', ({ key }: { readonly key: Buffer }) => onPut(key.toString()))
        .on('error', () => undefined),
    stop: () => Promise.resolve(client.close()),
  };
}
