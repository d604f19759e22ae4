import { useQueryClient } from '@tanstack/react-query';
import { useEffect, useEffectEvent, useRef, useState, useSyncExternalStore } from 'react';
import type { Client, WatchEvent } from '#client';
import { LIVE } from './reads';
import { useSession } from './session';

const RESTART_MS = 2_000;
/** After this much work on events, the browser gets time for input and drawing. */
const SLICE_MS = 15;
const REFRESH_MS = 300;
/** Reads are repeated at this interval without a change, because a token may lack `WATCH`, and a watch may be down. */
const IDLE_REFRESH_MS = 5_000;
/** After a refresh, the page waits this many times its duration. That limits the load of expensive queries. */
const REST_FACTOR = 4;

const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

function onVisibility(listener: () => void): () => void {
  document.addEventListener('visibilitychange', listener);
  return () => document.removeEventListener('visibilitychange', listener);
}

/** Hidden tabs release their connections: over HTTP/1.1, all tabs of a browser share six. */
export const useIsVisible = (): boolean => useSyncExternalStore(onVisibility, () => !document.hidden);

export function useInterval(callback: () => void, ms: number): void {
  const tick = useEffectEvent(callback);
  useEffect(() => {
    const timer = setInterval(() => document.hidden || tick(), ms);
    return () => clearInterval(timer);
  }, [ms]);
}

/**
 * Watches a namespace over the client's shared connection, and returns the error that interrupts it. The SDK resumes
 * after a lost connection. After any other error and in a tab that was hidden, the watch begins again: at the position
 * from `start`, or now.
 */
export function useChanges(
  ns: string,
  onEvent: (event: WatchEvent) => void,
  start?: (client: Client) => Promise<number | undefined>,
): Error | undefined {
  const { client, may } = useSession();
  const isActive = useIsVisible() && may('WATCH', ns);
  const [error, setError] = useState<Error>();
  const receive = useEffectEvent(onEvent);
  const firstPosition = useEffectEvent(async () => start?.(client));
  useEffect(() => {
    const stop = new AbortController();
    const { signal } = stop;
    const follow = async () => {
      let sliceStartMs = performance.now();
      for await (const event of client.watch(ns, {
        fromCommit: await firstPosition(),
        bookmarks: true,
        signal,
      })) {
        if (signal.aborted) return;
        if (event.type === 'BOOKMARK') setError(undefined);
        receive(event);
        if (performance.now() - sliceStartMs < SLICE_MS) continue;
        await pause(0);
        sliceStartMs = performance.now();
      }
    };
    void (async () => {
      while (isActive && !signal.aborted) {
        await follow().catch(setError);
        await pause(RESTART_MS);
      }
    })();
    return () => stop.abort();
  }, [client, ns, isActive]);
  return error;
}

/** Repeats the {@link LIVE} reads after changes. The page holds only the visible rows, whatever the namespace's size. */
export function useLiveReads(ns: string): void {
  const queries = useQueryClient();
  const state = useRef({ hasChanged: false, position: -1, notBeforeMs: 0 }).current;
  useChanges(ns, (event) => {
    // The first bookmark covers the changes between the first read and the start of the watch.
    if (event.type === 'RESYNC' || event.commit_seq === state.position) return;
    state.position = event.commit_seq;
    state.hasChanged = true;
  });
  useInterval(() => {
    const startMs = performance.now();
    const dueMs = state.notBeforeMs + (state.hasChanged ? 0 : IDLE_REFRESH_MS);
    if (startMs < dueMs || queries.isFetching({ queryKey: [LIVE] }) > 0) return;
    state.hasChanged = false;
    void queries
      .invalidateQueries({ queryKey: [LIVE], predicate: (query) => !query.state.error })
      .then(() => {
        const endMs = performance.now();
        state.notBeforeMs = endMs + Math.min(REST_FACTOR * (endMs - startMs), IDLE_REFRESH_MS);
      });
  }, REFRESH_MS);
}
