import type { GroupId } from '#contracts';
import { BATCHES, OBJECTS, type World } from '../world';

/** Ordinary writes stay below this on each disk during one rest, and every copy exceeds it. */
const REST_BYTES = 100_000;
/** Log entries during one rest, in addition to those of ordinary writes. */
const REST_ENTRIES = 20;

/** Measures for how long the cluster has only served ordinary writes. Work that tries again and again never rests. */
export class RestMeter {
  private sinceMs = 0;
  private entries = 0;
  private admitted: readonly number[] = [];

  constructor(private readonly world: World) {
    this.restart();
  }

  /** Must be called often, and at most for one rest. */
  restedMs(): number {
    const hasCopied = this.admittedBytes().some((bytes, at) => bytes > (this.admitted[at] ?? 0) + REST_BYTES);
    if (hasCopied || this.otherEntries() > this.entries + REST_ENTRIES) this.restart();
    return this.world.scheduler.nowMs - this.sinceMs;
  }

  private restart(): void {
    this.sinceMs = this.world.scheduler.nowMs;
    this.entries = this.otherEntries();
    this.admitted = this.admittedBytes();
  }

  private admittedBytes(): readonly number[] {
    return [...this.world.hosts.values()].map(({ disk }) => disk.admittedBytes);
  }

  private otherEntries(): number {
    const { hosts, decided } = this.world;
    const commits = new Map<GroupId, number>();
    for (const { group, commit } of [...hosts.values()].flatMap((host) => host.statuses()))
      commits.set(group, Math.max(commit, commits.get(group) ?? 0));
    const entries = [...commits.values()].reduce((sum, commit) => sum + commit, 0);
    return entries - decided.batches(OBJECTS).length - decided.batches(BATCHES).length;
  }
}
