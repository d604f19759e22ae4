export { METHODS_WITH_BODY } from './body';
export { DecodedRequest } from './decoded-request';
export { ignoredParameters } from './ignored-parameters';
export { Pipeline, type ServedRoute } from './pipeline';
export { PipelineModule } from './pipeline.module';
export {
  type ApiReply,
  type ApiRequest,
  type BodyLimit,
  type BodySource,
  type HttpRequest,
  setHeaders,
  type Sharing,
} from './request';
export type { RouteRules } from './route';
export { type FieldRule, validatorOf } from './validator';
