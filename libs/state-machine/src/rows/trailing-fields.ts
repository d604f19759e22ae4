import { decodeUtf8 } from '#codec';
import type { ChangeRow } from './change-row';

/** The fields behind the body in the JSON of a version. */
export interface TrailingFields {
  readonly parents: readonly string[];
  readonly commit: string;
  readonly ttl_seconds?: number;
  readonly not_before?: string;
  readonly attempts?: number;
  readonly created_at?: string;
  readonly merge_order?: number;
  readonly trigger?: string;
}

export function trailingFields({ json, body }: ChangeRow): TrailingFields {
  return JSON.parse(`{${decodeUtf8(json, body.end + 1)}`) as TrailingFields;
}
