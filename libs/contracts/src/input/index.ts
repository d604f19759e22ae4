export {
  isWithinDoubles,
  parseExactJson,
  setMember,
  stringifyExactJson,
  toDoubles,
  withDoubles,
} from './exact-json';
export { compareNumbers, isNumber, JsonNumber } from './json-number';
export { JsonLimitError, readJson, scanWithinDepth } from './read-json';
export { ChunkDecoder, decodeText, InputError } from './read-text';
export { readTime, type ReadTime } from './read-time';
