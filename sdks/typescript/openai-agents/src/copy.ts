/** Unlike `clone` or a spread, this keeps the class, the listeners, the getters and the hidden properties. */
export function copyWith<Value extends object>(value: Value, fields: Partial<Value>): Value {
  const properties = {
    ...Object.getOwnPropertyDescriptors(value),
    ...Object.getOwnPropertyDescriptors(fields),
  };
  return Object.create(Object.getPrototypeOf(value) as object, properties) as Value;
}
