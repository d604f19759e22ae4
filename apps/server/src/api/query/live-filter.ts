import { PickType } from '@nestjs/swagger';
import { LIMITS, type QueryRequest } from '#contracts';
import { invalidField } from '../../http/errors';
import { type FieldRule, validatorOf } from '../../pipeline';
import { NULL_CONDITION } from '../requests/fields';
import { QueryDto, queryRequest } from './query.dto';

/** The conditions of a query that watches, claims and searches support. */
export class LiveFilterDto extends PickType(QueryDto, ['tags', 'type', 'prefix', 'where']) {}

/** Validates a filter inside another object. A condition that is `null` is an error: a missing value in a program must not match more objects. */
export const strictFilterError: FieldRule = (filter) => {
  const error = validatorOf(LiveFilterDto).nested(filter);
  if (error !== undefined) return error;
  const [name] = Object.entries(filter as object).find(([, value]) => value === null) ?? [];
  return name && `${name}: ${NULL_CONDITION}`;
};

/** Rejects large filters, because a node holds those of all watches and waiting claims in memory. */
export function liveFilter(
  ns: string,
  query: LiveFilterDto,
): Pick<QueryRequest, 'tags' | 'type' | 'prefix' | 'where'> {
  const { tags, type, prefix, where } = queryRequest(ns, query);
  const filter = { tags, type, prefix, where };
  if (JSON.stringify(filter).length <= LIMITS.liveFilterCharacters) return filter;
  throw invalidField('filter', `must have at most ${LIMITS.liveFilterCharacters} characters as JSON`);
}
