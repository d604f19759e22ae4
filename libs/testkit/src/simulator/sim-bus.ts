import type { BusTopic, WatchBus } from '#replication';
import type { SeededStream } from './random';
import type { Life, Scheduler } from './scheduler';

interface Listener {
  readonly life: Life;
  readonly topic: string;
  readonly onMessage: (message: Uint8Array) => void;
}

const LOST_SHARE = 0.15;
const DOUBLED_SHARE = 0.1;
/** Most messages are fast. The others are so late that many newer ones overtake them. */
const FAST_MS = 3;
const SLOW_MS = 300;
const SLOW_SHARE = 0.15;

/**
 * A watch bus with every fault that a real one may have. Messages to each listener are lost, duplicated, delayed or
 * reordered at random. From time to time, all messages are lost for a while without any error.
 */
export class SimBus {
  /** Turns the faults off, and lets a test see each message with its receivers. */
  tap: ((from: Life, to: readonly Life[], message: Uint8Array) => void) | undefined;
  private readonly listeners = new Set<Listener>();
  private silentUntilMs = 0;

  constructor(
    private readonly scheduler: Scheduler,
    private readonly random: SeededStream,
  ) {}

  /** Returns the bus for one process of a node. */
  attach(life: Life): WatchBus {
    return {
      state: 'connected',
      carries: () => true,
      publish: (topic, message) => this.publish(life, topic, message),
      subscribe: (topic, onMessage) => {
        const listener = { life, topic: nameOf(topic), onMessage };
        this.listeners.add(listener);
        return () => this.listeners.delete(listener);
      },
      onChange: () => undefined,
      close: () => {
        for (const listener of this.listeners) if (listener.life === life) this.listeners.delete(listener);
        return Promise.resolve();
      },
    };
  }

  private publish(from: Life, topic: BusTopic, message: Uint8Array): boolean {
    const { random, scheduler } = this;
    const name = nameOf(topic);
    const listeners = [...this.listeners].filter(
      ({ life, topic }) => life !== from && life.alive && topic === name,
    );
    if (this.tap !== undefined) {
      this.tap(
        from,
        listeners.map(({ life }) => life),
        message,
      );
      for (const listener of listeners) this.deliver(listener, message, FAST_MS);
      return true;
    }
    if (random.chance(0.002)) this.silentUntilMs = scheduler.nowMs + random.between(100, 3_000);
    if (scheduler.nowMs < this.silentUntilMs) return true;
    for (const listener of listeners) {
      if (random.chance(LOST_SHARE)) continue;
      for (let copies = random.chance(DOUBLED_SHARE) ? 2 : 1; copies > 0; copies--) {
        this.deliver(listener, message, random.between(0, random.chance(SLOW_SHARE) ? SLOW_MS : FAST_MS));
      }
    }
    return true;
  }

  private deliver(listener: Listener, message: Uint8Array, delayMs: number): void {
    const arrive = (): void => {
      if (this.listeners.has(listener)) listener.onMessage(message.slice());
    };
    this.scheduler.after(delayMs, 'bus message', arrive, listener.life);
  }
}

function nameOf({ placement, key }: BusTopic): string {
  return `${placement}.${key}`;
}
