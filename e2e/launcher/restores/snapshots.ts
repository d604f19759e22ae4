/** Response of `POST /admin/snapshot`, and an element of `GET /admin/snapshots`. */
export interface TakenSnapshot {
  readonly snapshot_id: string;
  readonly commit_seq: number;
  readonly groups: readonly {
    readonly group_id: number;
    readonly digest: string;
    readonly index: number;
    readonly bytes: number;
  }[];
}

/** Sends an admin request and throws unless it succeeds with status 200. */
export async function admin<Result>(url: string, method: string, request: string): Promise<Result> {
  const response = await fetch(`${url}/admin/${request}`, { method });
  if (response.status !== 200) {
    throw new Error(`${method} /admin/${request} returned ${response.status}: ${await response.text()}`);
  }
  return (await response.json()) as Result;
}

/** Doesn't wait for the digests, so that tests also reach snapshots that are being verified. */
export const takeSnapshot = (url: string): Promise<TakenSnapshot> =>
  admin(url, 'POST', 'snapshot?digests=false');

export async function listSnapshots(url: string): Promise<readonly TakenSnapshot[]> {
  return (await admin<{ snapshots: readonly TakenSnapshot[] }>(url, 'GET', 'snapshots')).snapshots;
}
