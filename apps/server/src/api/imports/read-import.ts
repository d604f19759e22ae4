import { LIMITS, PREVIOUS_TIME, type PutOperation, readTime } from '#contracts';
import { invalidField, invalidFields } from '../../http/errors';
import { PUT_FIELD_RULES, putOf } from '../objects/read-object';
import { FastValidator } from '../requests/validation';

type Fields = Readonly<Record<string, unknown>>;

/** The request, its commits, a commit, and its objects. */
export const LEVELS_AROUND_OBJECTS = 4;

const timeError = (value: unknown): string | undefined => readTime(value).reason;
const listError = (value: unknown): string | undefined =>
  Array.isArray(value) && value.length > 0 && value.every((one) => typeof one === 'object' && one !== null)
    ? undefined
    : 'must be a list of objects that is not empty';

const IMPORT = new FastValidator({ commits: listError }, ['commits']);
const COMMIT = new FastValidator({ ts: timeError, objects: listError }, ['objects']);
const OBJECT = new FastValidator({ ...PUT_FIELD_RULES, created_at: timeError, expires_at: timeError }, [
  'id',
]);

/** Parses an import into the puts of each commit. Errors name the JSON path, for instance `commits[0].objects[3].id`. */
export function readImport(body: unknown): readonly (readonly PutOperation[])[] {
  let count = 0;
  return (IMPORT.read(body)['commits'] as readonly Fields[]).map((commit, at) => {
    check(COMMIT, commit, `commits[${at}]`);
    const objects = commit['objects'] as readonly Fields[];
    if ((count += objects.length) > LIMITS.importedObjects || at >= LIMITS.sharedCalls)
      throw invalidField(
        'commits',
        `must be at most ${LIMITS.sharedCalls}, with ${LIMITS.importedObjects} objects in total`,
      );
    const timeMs = timeOf(commit['ts']) || PREVIOUS_TIME;
    return objects.map((fields, index) => {
      check(OBJECT, fields, `commits[${at}].objects[${index}]`);
      const [createdMs, expiresAtMs] = [timeOf(fields['created_at']), timeOf(fields['expires_at'])];
      return {
        copied: { timeMs, createdMs, expiresAtMs, mergeOrder: 0 },
        ...putOf(fields, fields['id'] as string, {}),
      };
    });
  });
}

function check(validator: Pick<typeof COMMIT, 'errors'>, fields: Fields, path: string): void {
  const errors = validator.errors(fields).map(({ field, reason }) => ({ field: `${path}.${field}`, reason }));
  if (errors.length > 0) throw invalidFields(errors);
}

function timeOf(value: unknown): number {
  return typeof value === 'string' ? Math.max(readTime(value).timeMs ?? 0, PREVIOUS_TIME) : 0;
}
