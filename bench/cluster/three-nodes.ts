import type { Program } from '../../tools/launcher/program';
import type { LoadRequest } from '../workload';

/** A cluster of three processes: the common interface of the compared systems. */
export interface ThreeNodes {
  readonly name: string;
  readonly nodes: readonly Program[];
  readonly put: (key: number) => LoadRequest;
  /** Waits until all nodes agree on a leader, and returns its index in `nodes`. */
  leader(): Promise<number>;
  /** Restarts a killed node with its data, and resolves once it is ready. */
  restart(at: number): Promise<void>;
  kill(): Promise<void>;
}

/** Returns the port that peers dial to reach the port of the node with the index `at`. */
export type Advertise = (port: number, at: number) => Promise<number>;

export const urlsOf = ({ nodes }: ThreeNodes): string[] =>
  nodes.map(({ port }) => `http://127.0.0.1:${port}`);

const POLL_MS = 50;

/** Queries all nodes until they report the same leader. */
export async function agreedLeader(
  leaderSeenBy: (at: number) => Promise<number | undefined>,
): Promise<number> {
  for (;;) {
    const [first, ...others] = await Promise.all(
      [0, 1, 2].map((at) => leaderSeenBy(at).catch(() => undefined)),
    );
    if (first !== undefined && others.every((other) => other === first)) return first;
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  }
}
