import { useSyncExternalStore } from 'react';

export const NAMESPACE_VIEWS = ['objects', 'time', 'activity', 'streams'] as const;
export const GLOBAL_VIEWS = ['namespaces', 'runs', 'approvals', 'cluster'] as const;
/** These have a tab only in namespaces with their kind of content; see contents.ts. */
export const CONTENT_VIEWS = ['conversations', 'memory', 'triggers'] as const;
/** `namespace` redirects to the first tab of a namespace. */
const VIEWS_OF_NAMESPACE = ['namespace', ...CONTENT_VIEWS, ...NAMESPACE_VIEWS] as const;
export type View = (typeof VIEWS_OF_NAMESPACE | typeof GLOBAL_VIEWS)[number];

/** Names from links appear in commands that users copy into a shell, so all others are ignored. */
export const NAMESPACE_NAME = /^[A-Za-z0-9][A-Za-z0-9._:/~-]{0,254}$/;

/** The state that a link restores. It is in the fragment, so opening a link doesn't reload the page and drop the token. */
export interface Route {
  readonly view: View;
  /** Empty in views without a namespace. */
  readonly ns: string;
  /** The open object, stream, trigger or conversation. */
  readonly id?: string;
  /** The text of the filter. */
  readonly q?: string;
  readonly order?: string;
  readonly group?: string;
  readonly status?: string;
  readonly agent?: string;
  /** The age of the oldest listed change, such as `1h`. */
  readonly period?: string;
  /** The run that the open conversation scrolls to. */
  readonly run?: string;
  /** The shown step or subgraph of a conversation; absent for the present. */
  readonly step?: string;
  /** The shown commit position; absent for the present. */
  readonly at?: number;
  /** The position that `at` is compared with. */
  readonly from?: number;
}

function parse(hash: string): Route {
  const [, name, search] = /^#\/(\w+)\??(.*)$/.exec(hash) ?? [];
  const {
    ns = '',
    id,
    q,
    order,
    group,
    status,
    agent,
    period,
    run,
    step,
    at,
    from,
  } = Object.fromEntries(new URLSearchParams(search));
  const view = VIEWS_OF_NAMESPACE.find((one) => one === name);
  if (!view || !NAMESPACE_NAME.test(ns))
    return {
      view: GLOBAL_VIEWS.find((one) => one === name) ?? 'namespaces',
      ns: '',
      q,
      group,
      status,
      agent,
      period,
    };
  const position = (text = '') => (view === 'time' && /^\d{1,16}$/.test(text) ? Number(text) : undefined);
  return { view, ns, id, q, order, group, status, run, step, at: position(at), from: position(from) };
}

export function hrefOf({ view = 'namespaces', ...rest }: Partial<Route>): string {
  const given = Object.entries(rest).filter(([, value]) => value !== undefined && value !== '');
  const search = new URLSearchParams(given.map(([name, value]) => [name, String(value)])).toString();
  return `#/${view}${search && '?'}${search.replace(/%3A|%2F/g, decodeURIComponent)}`;
}

/** Changes a part of the route. `replace` adds no entry to the browser's history. */
export function navigate(change: Partial<Route>, mode: 'assign' | 'replace' = 'assign'): void {
  location[mode](hrefOf({ ...parse(location.hash), ...change }));
}

function subscribe(listener: () => void): () => void {
  addEventListener('hashchange', listener);
  return () => removeEventListener('hashchange', listener);
}

export const useRoute = (): Route => parse(useSyncExternalStore(subscribe, () => location.hash));
