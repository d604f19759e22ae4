import { isAbsolute } from 'node:path';
import { FolderTarget } from './folder-target';
import { S3Target, type S3Options } from './s3-target';
import type { BackupTarget } from './target';

/** Location of a target: a bucket with a prefix, or a folder. */
export type Location = { readonly bucket: string; readonly prefix: string } | { readonly folder: string };

const S3_URL = /^s3:\/\/([a-z0-9][a-z0-9.-]{1,61}[a-z0-9])(?:\/(.*?))?\/*$/;

/** Parses `s3://bucket/prefix` or the absolute path of a folder; `undefined` for anything else. */
export function parseLocation(text: string): Location | undefined {
  const [, bucket, prefix = ''] = S3_URL.exec(text) ?? [];
  if (bucket !== undefined) return { bucket, prefix: prefix === '' ? '' : `${prefix}/` };
  return isAbsolute(text) && !text.includes('\0') ? { folder: text } : undefined;
}

/** Opens a target without connecting to it. */
export function openTarget(location: Location, options: S3Options = {}): BackupTarget {
  return 'folder' in location ? new FolderTarget(location.folder) : new S3Target(location, options);
}
