import pino, { type Logger as PinoLogger } from 'pino';
import type { LogLevel } from '../config';
import { READABLE_VARIABLE, readableLine } from './readable-log';

/** Injection token of the {@link Logger}. */
export const LOGGER = Symbol('Logger');
export type Logger = PinoLogger;

/**
 * Logs one JSON object per line to stdout, or text to stderr if the environment asks for it. Callers must never pass
 * tokens or bodies to it.
 */
export function createLogger(level: LogLevel, shard?: number, environment: NodeJS.ProcessEnv = {}): Logger {
  return pino(
    {
      level,
      base: shard === undefined ? null : { shard },
      timestamp: pino.stdTimeFunctions.isoTime,
      formatters: { level: (label) => ({ level: label }) },
    },
    environment[READABLE_VARIABLE]
      ? { write: (json) => process.stderr.write(readableLine(json)) }
      : undefined,
  );
}
