import { NAMESPACE_PATTERN } from '#contracts';
import { Field, oneOf, OptionalField, wholeNumber } from '../requests/fields';
import { nameError } from './node-name';

/** Group ids are 32-bit integers on the wire. */
const GROUP_ID_MAX = 0xffff_ffff;

/** Transfers the leadership of a group. */
export class TransferLeaderDto {
  @Field(wholeNumber(0, GROUP_ID_MAX), { example: 1 })
  group_id!: number;

  @Field(nameError, { example: 'node-2', description: 'The new leader; must be a voter of the group' })
  node_id!: string;
}

/** Names a namespace. */
export class NamespaceNameDto {
  @Field(
    (value) =>
      typeof value === 'string' && NAMESPACE_PATTERN.test(value)
        ? undefined
        : 'must be the name of a namespace',
    { example: 'agent://demo' },
  )
  ns!: string;
}

/** Moves a namespace within its placement. */
export class MoveNamespaceDto extends NamespaceNameDto {
  @Field(wholeNumber(1, GROUP_ID_MAX), { example: 2 })
  group_id!: number;
}

export class RemovalParameters {
  @OptionalField(oneOf(['true', 'false']), {
    description: 'true: remove a node whose data is lost at once, even if groups lose their quorum',
    example: 'false',
  })
  accept_data_loss?: 'true' | 'false';
}

/** Request for the settings of a new node. */
export class NewNodeDto {
  @OptionalField(nameError, { type: String, example: 'node-4', description: 'Id of the new node' })
  node_id?: string | null;

  @OptionalField(nameError, { type: String, example: 'eu-west-1', description: 'Region of the new node' })
  region?: string | null;
}
