// The shell imports this file, so it has nothing that only the view needs.
import type { Namespace } from '#client';
import { sample } from '../api/reads';

export const ENTITIES = 'memory/entities/';
export const RELATIONS = 'memory/relations/';

export const holdsMemory = async (objects: Namespace): Promise<boolean> =>
  (await sample(objects, { prefix: ENTITIES })).length > 0;
