import { setFlagsFromString } from 'node:v8';

const SMALL_MEMORY_BYTES = 2 ** 30;
const SMALL_GROWTH_PERCENT = 50;

/**
 * Makes V8 collect old garbage earlier if the process has little memory. `bin/agentstate` lets the heap grow to four times
 * its live objects. Long background work, such as the round of an erasure, reaches that size.
 */
export function limitHeapGrowth(memoryLimitBytes: number): void {
  if (memoryLimitBytes < SMALL_MEMORY_BYTES)
    setFlagsFromString(`--heap-growing-percent=${SMALL_GROWTH_PERCENT}`);
}
