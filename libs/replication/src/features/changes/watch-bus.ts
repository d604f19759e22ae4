/** Identifies the messages about one namespace. */
export interface BusTopic {
  /** Name of the namespace's placement. Messages about it stay within the placement's regions. */
  readonly placement: string;
  /** Identifies the namespace; the same on every node. */
  readonly key: string;
}

/**
 * A fast, unreliable transport for changes between nodes. Messages may be lost, duplicated, late or out of order: only
 * latency depends on them. Never blocks and never throws; messages that can't be sent now are dropped.
 */
export interface WatchBus {
  /** For operators: `degraded` while the server of the bus can't be reached. */
  readonly state: 'connected' | 'degraded';
  /**
   * Whether the bus currently delivers messages of the placement, and only within the placement's regions. If that is
   * not certain, nothing is published.
   */
  carries(placement: string): boolean;
  /** Returns `false` if the message was dropped at once. The caller must not modify the bytes afterwards. */
  publish(topic: BusTopic, message: Uint8Array): boolean;
  /**
   * Calls `onMessage` for messages of other nodes until the returned function is called. The receiver owns the bytes.
   */
  subscribe(topic: BusTopic, onMessage: (message: Uint8Array) => void): () => void;
  /** Calls `listener` when the result of {@link carries} may have changed. To be called once. */
  onChange(listener: () => void): void;
  close(): Promise<void>;
}
