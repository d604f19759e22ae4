import { META_NAMESPACES } from '../../cluster/documents';
import type { NodeContext } from '../../cluster/node-context';
import type { NodePart } from '../../cluster/node-part';
import { PeerKind } from '../../protocol/peer-kinds';
import type { LogCopies } from '../reservations/log-copies';
import { Arrivals } from './arrivals';
import { MoveRoom } from './move-room';
import { NamespaceMover } from './namespace-mover';
import { OldGroup } from './old-group';
import { RowServer } from './row-server';

export interface MovesPart extends NodePart {
  readonly cancelMove: NamespaceMover['cancel'];
}

/** Moves namespaces between groups, and serves the rows of those that leave a group of this node. */
export function movesPart(context: NodeContext, copies: LogCopies): MovesPart {
  const rows = new RowServer({ ...context, replica: (group) => context.driver.get(group) });
  const oldGroup = new OldGroup(context);
  const arrivals = new Arrivals({ ...context, rows, oldGroup, room: new MoveRoom(context, copies) });
  const mover = new NamespaceMover({ ...context, arrivals, oldGroup });
  context.downloadServer.register(PeerKind.namespaceRows, (from, body) => rows.download(from, body));
  return {
    cancelMove: (document) => mover.cancel(document),
    requests: { [PeerKind.namespaceRows]: (from, body) => rows.serve(from, body) },
    tick: () => arrivals.tick(),
    directoryChanged: ({ changes }) => {
      if (changes === undefined || changes.some(({ ns }) => ns === META_NAMESPACES.groups)) {
        arrivals.tick();
        mover.job.tick();
      }
      for (const { ns, events } of changes ?? [])
        if (ns === META_NAMESPACES.namespaces) for (const { id } of events) mover.job.wake(id);
    },
  };
}
