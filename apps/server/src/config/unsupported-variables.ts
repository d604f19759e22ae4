import type { ServerConfig } from './server-config';
import { StartError } from './start-error';

/**
 * Variables reserved for features that do not exist yet. Ignoring them would run the server without a feature that
 * its operator relies on, so the server does not start. Remove the entry when the feature is implemented.
 */
const UNSUPPORTED: readonly (readonly [name: string, isSet: (config: ServerConfig) => boolean])[] = [
  ['API_WORKERS', (config) => config.apiWorkers > 0],
];

export function refuseUnsupportedVariables(config: ServerConfig): void {
  for (const [name, isSet] of UNSUPPORTED) {
    if (isSet(config)) throw new StartError(`${name} is not supported by this version. Unset it.`);
  }
}
