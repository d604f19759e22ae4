export { registerOpenApi } from './register-open-api';
export { Route } from './route';
export type { Parameter } from './route-docs';
