// Explains why a page has no runs, or only some of those that its pattern matches.
import type { ReactNode } from 'react';
import { ApiError } from '#client';
import { useSession } from '../api/session';
import { ReadState } from '../widgets/notices';

const SHOWN_PATTERNS = 5;

interface Props {
  readonly pattern: string;
  readonly read: { readonly error: Error | null; readonly isLoading: boolean };
}

export function PatternState({ pattern, read: { error, isLoading } }: Props): ReactNode {
  const text = error instanceof ApiError ? explanationOf(error, pattern) : undefined;
  return <ReadState read={{ error: text === undefined ? error : new Error(text), isLoading }} />;
}

function explanationOf({ code, problem }: ApiError, pattern: string): string | undefined {
  if ('unreachable_groups' in problem)
    return `A group that stores runs of ${pattern} is unavailable, so its runs are missing. The page keeps trying.`;
  switch (code) {
    case 'namespace_denied':
      return `The token can’t read the runs of ${pattern}. Change the filter, or sign in with a token that has GET for it.`;
    case 'region_not_allowed': {
      const regions = (problem.serving_regions ?? problem.allowed_regions)?.join(' or ');
      return `This region may not serve ${pattern}. Open the console of a node in ${regions ?? 'another region'}.`;
    }
    case 'not_ready':
      return `Runs can’t be listed across namespaces at the moment. ${problem.detail} The conversations of a namespace also show its runs.`;
    case 'no_leader':
    case 'timeout':
      return `A group that stores runs of ${pattern} is unavailable, so they can’t be listed. The page keeps trying. Namespaces in other groups can still be opened.`;
    default:
      return undefined;
  }
}

/** Without it, an empty page would suggest that nothing has failed anywhere. */
export function TokenScope({ pattern }: { pattern: string }): ReactNode {
  const { may, readable } = useSession();
  if (may('GET', pattern) || readable.length === 0) return null;
  return (
    <small>
      The token covers only {readable.slice(0, SHOWN_PATTERNS).join(', ')}
      {readable.length > SHOWN_PATTERNS && ` and ${readable.length - SHOWN_PATTERNS} more`}.
    </small>
  );
}
