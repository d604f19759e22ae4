/** Injection token of the `ServerConfig`. */
export const SERVER_CONFIG = Symbol('ServerConfig');

/** Injection token of the environment variables that the configuration was read from. */
export const ENVIRONMENT = Symbol('Environment');
