export { readVector } from './bodies';
export type { SearchQuery } from './query';
export { Search } from './search';
