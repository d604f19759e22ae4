import { useEffect, useEffectEvent } from 'react';
import { navigate, type Route } from './route';

/** Moves the focus to the next or previous element with `data-row`. */
export function focusRow(within: ParentNode, step: 1 | -1): void {
  const rows = [...within.querySelectorAll<HTMLElement>('[data-row]')];
  rows[Math.max(0, rows.findIndex((row) => row === document.activeElement) + step)]?.focus();
}

/** Handles the keys that work in every view. */
export function useShortcuts(route: Route, openPalette: () => void): void {
  const onKey = useEffectEvent((event: KeyboardEvent) => {
    const action = actionOf(event, route, openPalette);
    if (!action) return;
    event.preventDefault();
    action();
  });
  useEffect(() => {
    addEventListener('keydown', onKey);
    return () => removeEventListener('keydown', onKey);
  }, []);
}

function actionOf(event: KeyboardEvent, route: Route, openPalette: () => void): (() => void) | undefined {
  const { key } = event;
  const target = event.target as HTMLElement;
  if (event.defaultPrevented || event.altKey || target.closest('[role=dialog]')) return undefined;
  if (event.ctrlKey || event.metaKey) return key === 'k' ? openPalette : undefined;
  if (key === 'ArrowDown' && target.matches('[data-row], [type=search]')) return () => focusRow(document, 1);
  if (key === 'ArrowUp' && target.matches('[data-row]')) return () => focusRow(document, -1);
  if (target.matches('input')) return key === 'Escape' ? () => target.blur() : undefined;
  if (key === 'j' || key === 'k') return () => focusRow(document, key === 'j' ? 1 : -1);
  if (key === '/') return () => document.querySelector<HTMLElement>('[type=search]')?.focus();
  if (key === 'Escape' && route.id) return () => navigate({ id: undefined, step: undefined });
  if (/^[1-7]$/.test(key))
    return () => document.querySelectorAll<HTMLElement>('.tabs a')[Number(key) - 1]?.click();
  return key === '?' ? openPalette : undefined;
}
