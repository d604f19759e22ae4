import type { ClientCommand, CommandOutcome, ReadRequest } from '#contracts';
import type { Consistency, ReadResponse } from '../../protocol/reads';

/** Takes requests to the group that serves their namespace. */
export interface Router {
  write(command: ClientCommand, options: { readonly timeoutMs: number }): Promise<CommandOutcome>;
  read(
    request: ReadRequest,
    options: { readonly consistency: Consistency; readonly timeoutMs: number },
  ): Promise<ReadResponse>;
}
