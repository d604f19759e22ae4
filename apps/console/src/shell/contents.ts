// Finds the views that fit the content of a namespace.
import { useEffect } from 'react';
import type { Namespace } from '#client';
import { useRead } from '../api/reads';
import { formatsIn } from '../conversations/decoders';
import { holdsMemory } from '../memory/ids';
import { holdsTriggers } from '../triggers/triggers';
import { CONTENT_VIEWS, NAMESPACE_VIEWS, navigate, useRoute, type View } from './route';

const PROBE_MS = 10_000;

const PROBES: Readonly<Record<(typeof CONTENT_VIEWS)[number], (objects: Namespace) => Promise<boolean>>> = {
  conversations: async (objects) => (await formatsIn(objects)).length > 0,
  memory: holdsMemory,
  triggers: holdsTriggers,
};

/** The tabs of the open namespace. */
export function useTabs(): { tabs: readonly View[]; isComplete: boolean } {
  const { view, ns } = useRoute();
  const { data, isPlaceholderData, isFetchedAfterMount } = useRead(
    ['contents', ns],
    (client) => Promise.all(CONTENT_VIEWS.map((name) => PROBES[name](client.namespace(ns)))),
    { enabled: ns !== '', everyMs: PROBE_MS },
  );
  const found = CONTENT_VIEWS.filter((name, at) => name === view || (!isPlaceholderData && data?.[at]));
  return { tabs: [...found, ...NAMESPACE_VIEWS], isComplete: isFetchedAfterMount };
}

export function FirstTab(): null {
  const { tabs, isComplete } = useTabs();
  const view = isComplete ? tabs[0] : undefined;
  useEffect(() => {
    if (view) navigate({ view }, 'replace');
  }, [view]);
  return null;
}
