import { CheckIcon, CopyIcon, type Icon } from '@primer/octicons-react';
import { Component, type ReactNode, useState } from 'react';
import { ApiError, ConnectionError, PreconditionFailedError } from '#client';
import { IconButton } from './controls';

export function Problem({ error }: { error: Error | null | undefined }) {
  return (
    error && (
      <p className="notice bad" role="alert">
        {messageOf(error)}
      </p>
    )
  );
}

export function messageOf(error: Error): string {
  if (error instanceof PreconditionFailedError)
    return 'Another client has written this object first, so nothing was changed. Review its current version, then try again.';
  if (error instanceof ConnectionError) return 'The node did not respond. Check that it is running.';
  return (error instanceof ApiError && error.problem.detail) || error.message;
}

/** The state of a read that has no current result. */
export function ReadState({ read }: { read: { error: Error | null; isLoading: boolean } }) {
  return read.isLoading ? <p className="loading muted">Loading…</p> : <Problem error={read.error} />;
}

export function Empty({
  icon: Picture,
  title,
  children,
}: {
  icon: Icon;
  title: string;
  children?: ReactNode;
}) {
  return (
    <div className="empty">
      <Picture size={24} />
      <h2>{title}</h2>
      {children}
    </div>
  );
}

export function Command({ text }: { text: string }) {
  return (
    <div className="command">
      <code className="grow">{text}</code>
      <Copy label="Copy the command" text={() => text} />
    </div>
  );
}

/** The command that stores a first object on this node. */
export function FirstPut({ ns }: { ns: string }) {
  const endpoint = location.origin === 'http://127.0.0.1:8080' ? '' : ` --endpoint ${location.origin}`;
  return <Command text={`bin/agentstate put ${ns} task-1 '{"status":"open"}'${endpoint}`} />;
}

export function Copy({ label, text }: { label: string; text: () => string }) {
  const [isCopied, setIsCopied] = useState(false);
  // Browsers offer the clipboard only on HTTPS and loopback.
  if (!isSecureContext) return null;
  return (
    <IconButton
      icon={isCopied ? CheckIcon : CopyIcon}
      label={label}
      onClick={() => void navigator.clipboard.writeText(text()).then(() => setIsCopied(true))}
      onBlur={() => setIsCopied(false)}
    />
  );
}

/** Keeps the navigation usable if a view fails. */
export class ErrorBoundary extends Component<{ children: ReactNode }, { error?: Error }> {
  override state: { error?: Error } = {};
  static getDerivedStateFromError = (error: Error) => ({ error });

  override render() {
    return this.state.error ? (
      <main>
        <Problem error={this.state.error} />
      </main>
    ) : (
      this.props.children
    );
  }
}
