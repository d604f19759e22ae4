import { type ErrorCode, type GroupId, StateError } from '#contracts';

/** The errors of a group that has no working leader. */
export const isUnavailable = (error: unknown): error is StateError =>
  error instanceof StateError && UNAVAILABLE.includes(error.code);

const UNAVAILABLE: readonly ErrorCode[] = ['no_leader', 'not_ready', 'timeout'];

/** The groups that a request across namespaces could not read. Its result has only the others. */
export class GroupFailures {
  readonly errors = new Map<GroupId, StateError>();

  /** Resolves with the results of the available groups. A group that has failed is not read again. */
  async ofAvailable<Result>(
    groups: Iterable<GroupId>,
    read: (group: GroupId) => Promise<Result>,
  ): Promise<readonly Result[]> {
    const readOne = async (group: GroupId): Promise<readonly Result[]> => {
      try {
        return this.errors.has(group) ? [] : [await read(group)];
      } catch (error) {
        if (!isUnavailable(error)) throw error;
        this.errors.set(group, error);
        return [];
      }
    };
    return (await Promise.all(Array.from(groups, readOne))).flat(1);
  }
}
