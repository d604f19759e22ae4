/** The parts of JSON Schema that name fields. */
export interface Schema {
  readonly $ref?: string;
  readonly type?: string | readonly string[];
  readonly enum?: readonly unknown[];
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly items?: Schema;
  readonly oneOf?: readonly Schema[];
  readonly anyOf?: readonly Schema[];
  readonly allOf?: readonly Schema[];
}

/** Returns every field at any depth, with its dotted path. `components` resolves references by their last segment. */
export function fieldsOf(
  schema: Schema | undefined,
  components: Readonly<Record<string, Schema>> = {},
  prefix = '',
): [path: string, schema: Schema][] {
  if (schema === undefined) return [];
  if (schema.$ref !== undefined) {
    // Without the component itself, a recursive schema ends.
    const { [schema.$ref.split('/').at(-1) ?? '']: target, ...others } = components;
    return fieldsOf(target, others, prefix);
  }
  const { properties = {}, items, oneOf = [], anyOf = [], allOf = [] } = schema;
  return [
    ...[items, ...oneOf, ...anyOf, ...allOf].flatMap((part) => fieldsOf(part, components, prefix)),
    ...Object.entries(properties).flatMap(([name, field]): [string, Schema][] => [
      [prefix + name, field],
      ...fieldsOf(field, components, `${prefix}${name}.`),
    ]),
  ];
}
