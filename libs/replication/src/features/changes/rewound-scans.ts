import { StateError } from '#contracts';
import { isRewinding } from '#state-machine';
import type { Replica } from '../../group/replica';

/** The initial objects of a watch must not show a part of a rewind. */
export function refuseScanDuringRewind(replica: Replica | undefined, ns: string): void {
  if (replica && isRewinding(replica.store, ns))
    throw new StateError('not_ready', 'The namespace is being rewound; try again shortly.', {
      retry_after: 1,
    });
}
