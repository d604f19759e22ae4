import type { ServerResponse } from 'node:http';
import type { Socket } from 'node:net';

const queued = new WeakMap<Socket, Set<ServerResponse>>();

/**
 * Closes the response to a pipelined request when its connection ends. Node closes only the response that it is
 * sending, so the later ones would keep their watches and their share of the memory for bodies indefinitely.
 */
export function closeWithConnection(response: ServerResponse, socket: Socket): void {
  const responses = queued.get(socket) ?? new Set();
  if (!queued.has(socket)) {
    queued.set(socket, responses);
    socket.once('close', () => {
      for (const one of responses) one.destroy().emit('close');
    });
  }
  responses.add(response);
  response.once('socket', () => responses.delete(response));
}
