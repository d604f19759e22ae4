import type { StoredObject } from '../objects.js';

/** The most characters of JSON that one watch keeps. */
const MAX_SIZE = 4 * 1024 * 1024;

/** The versions that a watch has delivered most recently. A `LEAVE` event needs no request if its object is here. */
export class LastVersions {
  private readonly versions = new Map<string, { readonly object: StoredObject; readonly size: number }>();
  private size = 0;

  add(object: StoredObject, size: number): void {
    this.take(object.id);
    this.versions.set(object.id, { object, size });
    this.size += size;
    if (this.size <= MAX_SIZE) return;
    // Half is dropped at once, because each search for the first entry of a Map passes the removed ones.
    for (const oldest of this.versions.keys()) if (this.size > MAX_SIZE / 2) this.take(oldest);
  }

  /** Removes the version of an object, and returns it. */
  take(id: string): StoredObject | undefined {
    const version = this.versions.get(id);
    this.versions.delete(id);
    this.size -= version?.size ?? 0;
    return version?.object;
  }
}
