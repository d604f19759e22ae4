import { name } from '../../config/value-forms';

const NAME = name('a name', 'node-1');

/**
 * Describes why a node or region name is invalid, by the rules of `NODE_ID` and `REGION`; `undefined` if it is valid.
 */
export function nameError(value: unknown): string | undefined {
  return typeof value === 'string' && NAME.parse(value) !== undefined ? undefined : `must be ${NAME.form}`;
}
