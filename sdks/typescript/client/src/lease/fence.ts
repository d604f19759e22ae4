/** Proves to the server that a lease is held: the {@link Lease}, or its key and token from another program. */
export interface Fence {
  /** The key of the lease. */
  readonly key: string;
  /** The fencing token. It increases with each new holder. */
  readonly token: number;
}

/** Returns the headers of a write that needs a lease. */
export function fenceHeaders({ key, token }: Fence): Record<string, string> {
  // HTTP removes spaces at the ends of a header.
  if (/^ | $/.test(key)) return { 'if-resource-encoded': encodeURIComponent(key), 'if-fence': `${token}` };
  // `fetch` sends each character of a header as one byte, and the server expects UTF-8.
  return { 'if-resource': String.fromCharCode(...new TextEncoder().encode(key)), 'if-fence': `${token}` };
}
