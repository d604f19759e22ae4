// This library is bundled with its own copy of the SDK, and recognizes only the errors of that copy.
export { Client } from '#client';
export { addVectors } from './embeddings/add-vectors';
export { Embedder, type EmbeddingsService } from './embeddings/embedder';
export { searchByMeaning } from './embeddings/search';
export { withoutVector } from './embeddings/stored-vectors';
export { ENTITIES } from './graph/layout';
export { importMemoryFile, memoryFileLines } from './graph/memory-file';
export { HttpEndpoint } from './http';
export { resultBytesOf } from './limits';
export { serveOverStdio } from './stdio';
