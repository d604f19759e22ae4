import { OmitType } from '@nestjs/swagger';
import { LIMITS, PREVIOUS_TIME, type PutOperation, readTime } from '#contracts';
import { invalidField } from '../../http/errors';
import { idError } from '../../http/identifiers';
import { validatorOf } from '../../pipeline';
import { PutObjectDto, timeError } from '../objects/objects.dto';
import { putOf } from '../objects/read-object';
import { Field, OptionalField } from '../requests/fields';

/** The request, its commits, a commit, and its objects. */
export const LEVELS_AROUND_OBJECTS = 4;

export function listError(value: unknown): string | undefined {
  return Array.isArray(value) &&
    value.length > 0 &&
    value.every((one) => typeof one === 'object' && one !== null)
    ? undefined
    : 'must be a list of objects that is not empty';
}

class CommitDto {
  @OptionalField(timeError)
  ts?: string | null;

  @Field(listError)
  objects!: readonly unknown[];
}

class ImportedDto extends OmitType(PutObjectDto, ['id']) {
  @Field(idError)
  id!: string;

  @OptionalField(timeError)
  created_at?: string | null;

  @OptionalField(timeError)
  expires_at?: string | null;
}

/** Parses an import into the puts of each commit. Errors name the JSON path, for instance `commits[0].objects[3].id`. */
export function readImport(commits: readonly unknown[]): readonly (readonly PutOperation[])[] {
  let count = 0;
  return commits.map((commit, at) => {
    const { ts, objects } = validatorOf(CommitDto).read(commit, `commits[${at}]`);
    if ((count += objects.length) > LIMITS.importedObjects || at >= LIMITS.sharedCalls)
      throw invalidField(
        'commits',
        `must be at most ${LIMITS.sharedCalls}, with ${LIMITS.importedObjects} objects in total`,
      );
    const timeMs = timeOf(ts) || PREVIOUS_TIME;
    return objects.map((object, index) => {
      const fields = validatorOf(ImportedDto).read(object, `commits[${at}].objects[${index}]`);
      const [createdMs, expiresAtMs] = [timeOf(fields.created_at), timeOf(fields.expires_at)];
      return { copied: { timeMs, createdMs, expiresAtMs, mergeOrder: 0 }, ...putOf(fields, fields.id, {}) };
    });
  });
}

function timeOf(value: unknown): number {
  return typeof value === 'string' ? Math.max(readTime(value).timeMs ?? 0, PREVIOUS_TIME) : 0;
}
