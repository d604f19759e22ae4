import pino, { type Logger as PinoLogger } from 'pino';
import type { LogLevel } from '../config';

/** Injection token of the {@link Logger}. */
export const LOGGER = Symbol('Logger');
export type Logger = PinoLogger;

/** Logs one JSON object per line to stdout. Callers must never pass tokens or bodies to it. */
export function createLogger(level: LogLevel, shard?: number): Logger {
  return pino({
    level,
    base: shard === undefined ? null : { shard },
    timestamp: pino.stdTimeFunctions.isoTime,
    formatters: { level: (label) => ({ level: label }) },
  });
}
