// This library is bundled with its own copy of the SDK, and recognizes only the errors of that copy.
export { Client } from '#client';
export { importMemoryFile, memoryFileLines } from './graph/memory-file';
export { HttpEndpoint } from './http';
export { resultBytesOf } from './limits';
export { serveOverStdio } from './stdio';
