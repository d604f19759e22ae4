import { testConformance } from '../testing/conformance-suite.js';
import { exposeNodeDispatcher } from '../testing/node-dispatcher.js';
import { Client } from './index.js';

/** Goal: this client behaves like every other SDK. Method: the shared cases against the shared scripted server. */
describe('conformance', () => testConformance(() => Client));

// `e2e/sdk/client-package.e2e.ts` runs the same cases through `fetch`.
beforeAll(exposeNodeDispatcher);
