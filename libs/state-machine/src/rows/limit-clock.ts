// A clock that advances while a namespace has as many running runs as `max_running` allows. No command touches the runs that
// wait for that limit, so each compares two readings to find its share of that time.
import { ByteReader, ByteWriter } from '#codec';
import { timelineKey } from './timeline-rows';
import type { Overlay } from '../store/overlay';
import type { StateReader } from '../store/state-reader';

export interface LimitClock {
  readonly isRunning: boolean;
  /** The time at which it last started or stopped, and its reading at that time. */
  readonly changedMs: number;
  readonly totalMs: number;
}

const NEVER_STARTED: LimitClock = { isRunning: false, changedMs: 0, totalMs: 0 };

export function readLimitClock(reader: StateReader, ns: number): LimitClock {
  const row = reader.get(timelineKey(ns, ''));
  if (!row) return NEVER_STARTED;
  const bytes = new ByteReader(row);
  return { isRunning: bytes.u8() === 1, changedMs: bytes.u48(), totalMs: bytes.varint() };
}

export function readingAt({ isRunning, changedMs, totalMs }: LimitClock, nowMs: number): number {
  return isRunning ? totalMs + Math.max(0, nowMs - changedMs) : totalMs;
}

/** Stops a clock that runs, or starts one that doesn't. */
export function switchLimitClock(rows: Overlay, ns: number, clock: LimitClock, nowMs: number): void {
  const writer = new ByteWriter(16);
  writer.u8(clock.isRunning ? 0 : 1);
  writer.u48(nowMs);
  writer.varint(readingAt(clock, nowMs));
  rows.put(timelineKey(ns, ''), writer.finish());
}

/** An attempt has ended without a command of runs, and has left its place. */
export function stopLimitClock(rows: Overlay, ns: number, nowMs: number): void {
  const clock = readLimitClock(rows, ns);
  if (clock.isRunning) switchLimitClock(rows, ns, clock, nowMs);
}
