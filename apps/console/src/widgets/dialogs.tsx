import * as Dialog from '@radix-ui/react-dialog';
import { useMutation, type UseMutationResult, useQueryClient } from '@tanstack/react-query';
import { type ReactNode, useState } from 'react';
import type { Client } from '#client';
import { LIVE } from '../api/reads';
import { useSession } from '../api/session';
import { Problem } from './notices';

interface ModalProps {
  readonly title: string;
  readonly onClose: () => void;
  readonly children: ReactNode;
}

export function Modal({ title, onClose, children, hasDraft }: ModalProps & { hasDraft?: boolean }) {
  const [opener] = useState(document.activeElement as HTMLElement | null);
  return (
    <Dialog.Root open onOpenChange={onClose}>
      <Dialog.Portal>
        {/* Dialog.Overlay adds a style element, which the Content-Security-Policy rejects. */}
        <div className="overlay">
          <Dialog.Content
            className="card stack"
            aria-describedby={undefined}
            onCloseAutoFocus={() => opener?.focus()}
            onInteractOutside={(event) => hasDraft && event.preventDefault()}
          >
            <Dialog.Title className="clip">{title}</Dialog.Title>
            {children}
          </Dialog.Content>
        </div>
      </Dialog.Portal>
    </Dialog.Root>
  );
}

interface WriteProps extends ModalProps {
  readonly verb: string;
  readonly isDestructive?: boolean;
  readonly write: (client: Client) => Promise<unknown>;
  /** Default: `onClose`. */
  readonly onWritten?: () => void;
}

/** Sends a write, and then repeats the {@link LIVE} reads. */
export function useWrite<Value = void>(
  write: (client: Client, value: Value) => Promise<unknown>,
  onSuccess?: () => void,
): UseMutationResult<unknown, Error, Value> {
  const { client } = useSession();
  const queries = useQueryClient();
  return useMutation({
    mutationFn: (value: Value) => write(client, value),
    onSuccess,
    onSettled: () => void queries.invalidateQueries({ queryKey: [LIVE] }),
  });
}

/** Confirms a write. After an error, the dialog stays open with the user's input. */
export function WriteDialog({ verb, isDestructive, write, onWritten, children, ...modal }: WriteProps) {
  const { mutate, error, isPending } = useWrite(write, onWritten ?? modal.onClose);
  return (
    <Modal hasDraft {...modal}>
      <form
        className="stack"
        onSubmit={(event) => {
          event.preventDefault();
          mutate();
        }}
      >
        {children}
        <Problem error={error} />
        <div className="row end">
          <button type="button" onClick={modal.onClose}>
            Cancel
          </button>
          <button className={isDestructive ? 'primary danger' : 'primary'} disabled={isPending}>
            {verb}
          </button>
        </div>
      </form>
    </Modal>
  );
}
