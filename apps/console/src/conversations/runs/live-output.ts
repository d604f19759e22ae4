import { useEffect, useRef, useState } from 'react';
import { CompactedError, type RunEvent } from '#client';
import { useInterval, useIsVisible } from '../../api/changes';
import { useSession } from '../../api/session';
import type { Part } from '../transcript';
import { outputParts } from './content';
import type { StoredRun } from './stored-run';

const DRAW_MS = 100;
const RESTART_MS = 2_000;
const NO_PARTS: readonly Part[] = [];

/** Follows the output of an unfinished run. After an error and in a tab that was hidden, it resumes at its last event. */
export function useLiveOutput(ns: string, run: StoredRun | undefined): readonly Part[] {
  const { client, may } = useSession();
  const isActive = useIsVisible() && may('WATCH', ns);
  const { id, key } = run?.body ?? {};
  const received = useRef({ key, events: [] as RunEvent[], drawn: 0 });
  const [shown, setShown] = useState({ key, parts: NO_PARTS });
  useEffect(() => {
    if (id === undefined || !isActive) return;
    if (received.current.key !== key) received.current = { key, events: [], drawn: 0 };
    const { events } = received.current;
    const stop = new AbortController();
    const { signal } = stop;
    const follow = async (): Promise<void> => {
      for await (const event of client.runs(ns).events(id, { after: events.length, signal }))
        if (!signal.aborted) events.push(event);
    };
    const start = (): void =>
      void follow().catch((error: unknown) => {
        if (error instanceof CompactedError) events.length = 0;
        if (!signal.aborted) setTimeout(start, RESTART_MS);
      });
    start();
    return () => stop.abort();
  }, [client, ns, id, key, isActive]);
  useInterval(() => {
    const { current } = received;
    if (current.drawn === current.events.length) return;
    current.drawn = current.events.length;
    setShown({ key: current.key, parts: outputParts(current.events) });
  }, DRAW_MS);
  return shown.key === key ? shown.parts : NO_PARTS;
}
