import { ApiError, CertificateError, ConnectionError, ProtocolError } from '../errors.js';
import { RedirectError } from '../transport/failures.js';
import { isRetried } from '../transport/sender.js';

/**
 * Decides whether the calls of a failed shared request may use their ordinary routes. There, writes have new idempotency
 * keys, so no attempt of the shared request may have had an effect.
 */
export class Fallback {
  private mayHaveEffect = false;

  constructor(
    private readonly hasWrites: boolean,
    private readonly onRefusedRoute: () => void,
  ) {}

  /** Records a failed attempt, and returns the error that decides about a retry. */
  afterAttempt(error: unknown): unknown {
    if (!isRejection(error)) {
      this.mayHaveEffect ||= this.hasWrites && !isWithoutEffect(error);
      return error;
    }
    if (!isRefusedRoute(error)) return error;
    this.onRefusedRoute();
    if (!this.mayHaveEffect) return error;
    // Another node, or a later attempt, may still return the results.
    return new ConnectionError(
      `the outcome of a shared request is unknown, and its retry was refused (${error.message})`,
      { cause: error },
    );
  }

  isSafeAfter(error: unknown): boolean {
    if (this.hasWrites) return !this.mayHaveEffect && isRejection(error);
    return error instanceof ProtocolError || (error instanceof ApiError && !isRetried(error));
  }
}

/** The request was not executed and is not retried. The ordinary requests of its calls may fare differently. */
function isRejection(error: unknown): error is Error {
  if (!(error instanceof ApiError)) return error instanceof RedirectError;
  const { status } = error;
  return !isRetried(error) && status !== 451 && (status < 500 || status === 501 || status === 507);
}

/** A node that rejects the token or has no space does have the route. */
const isRefusedRoute = (error: Error): boolean =>
  !(error instanceof ApiError && error.code !== '' && [401, 403, 507].includes(error.status));

function isWithoutEffect(error: unknown): boolean {
  // The 503 of a gateway can follow a request that reached a node.
  if (error instanceof ApiError) return error.code !== '' && [429, 451, 503].includes(error.status);
  if (error instanceof CertificateError) return true;
  const failure = (error as Error).cause as { readonly cause?: { readonly code?: unknown } } | undefined;
  return failure?.cause?.code === 'ECONNREFUSED';
}
