export { LOGGER, type Logger, createLogger } from './logger';
export { NestLogger } from './nest-logger';
