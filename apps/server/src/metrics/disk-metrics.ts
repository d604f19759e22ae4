import { type Aggregator, Gauge, type Registry } from 'prom-client';
import type { DiskStatus } from '#replication';

/** Registers the account of the disk. Its shards share one disk, so only their reservations add up. */
export function registerDiskMetrics(registry: Registry, read: () => DiskStatus | undefined): void {
  const registers = [registry];
  const gauge = (name: string, help: string, field: Amount, aggregator: Aggregator): Gauge =>
    new Gauge({
      name,
      help,
      aggregator,
      registers,
      collect(): void {
        const status = read();
        // A gauge without labels starts at 0, which would look like a full disk.
        if (status === undefined) this.remove({});
        else this.set(status[field]);
      },
    });
  gauge('storage_free_bytes', 'Free space on the disk, including the reserved bytes', 'freeBytes', 'min');
  gauge('storage_margin_bytes', 'Free space below which the node refuses writes', 'marginBytes', 'max');
  gauge('storage_reserved_bytes', 'Room that copies have reserved and not used yet', 'reservedBytes', 'sum');
  new Gauge({
    name: 'storage_missing_bytes',
    help: 'Free space that the disk lacks for a copy, by the kind of work',
    labelNames: ['work'],
    aggregator: 'max',
    registers,
    collect(): void {
      this.reset();
      // The largest lack of each kind is set last.
      const waits = read()?.waits.toSorted((left, right) => left.missingBytes - right.missingBytes) ?? [];
      for (const { work, missingBytes } of waits) this.set({ work }, missingBytes);
    },
  });
}

type Amount = Exclude<keyof DiskStatus, 'waits'>;
