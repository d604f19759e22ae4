import type { StateReader } from '#state-machine';
import type { StateStore } from './ports';

/** Receives the bytes that a copy has written so far. It may throw to abandon the copy. */
export type CopyProgress = (writtenBytes: number) => void;

/** Reserves the room for a copy of this size, or rejects. The caller releases it. */
export type ReserveRoom = (bytes: number) => Promise<{ readonly wrote: CopyProgress; release(): void }>;

/** The rows of a checkpoint. Reads throw `StateCorruption`, also if the folder was removed in the meantime. */
export interface OpenCheckpoint {
  readonly state: StateReader;
  close(): Promise<void>;
}

/** A temporary state that begins with the rows of a checkpoint. */
export interface CheckpointDraft {
  readonly store: StateStore;
  /**
   * Writes the rows that `keeps` selects as a durable checkpoint in a new folder. Its tables contain no other rows. Other
   * large values stay in the files that it shares, until {@link Checkpoints.wipe}.
   */
  saveAs(folder: string, keeps: (key: Uint8Array) => boolean, onProgress: CopyProgress): Promise<void>;
  /** Closes and deletes the temporary state. */
  close(): Promise<void>;
}

export interface CheckpointFile {
  /** The same for all hard links to the file. */
  readonly id: string;
  readonly bytes: number;
  /** The number of folders that have the file, including those of states. */
  readonly links: number;
  /** Whether it holds large values, which {@link CheckpointDraft.saveAs} shares instead of writing them. */
  readonly isValueFile: boolean;
}

/**
 * Works on the folders that {@link StateStore.checkpoint} creates; see docs/adr/0225-value-files-and-checkpoints.md. A
 * folder may be renamed while it is not open. After a failure, the caller removes the unfinished folder.
 */
export interface Checkpoints {
  /** Changes no file. A folder can be open several times, also in other threads and processes. */
  open(folder: string): Promise<OpenCheckpoint>;
  /** Creates the draft in the new folder `scratch`, from hard links. */
  edit(folder: string, scratch: string): Promise<CheckpointDraft>;
  /**
   * Makes a new checkpoint independent of its state. Each file becomes a link to the same file in the detached checkpoint
   * `earlier`, or else a copy.
   */
  detach(folder: string, earlier: string | undefined, onProgress: CopyProgress): Promise<void>;
  /** Returns the bytes that {@link detach} would write. */
  bytesToDetach(folder: string, earlier: string | undefined): number;
  /**
   * Overwrites each large value that all states and checkpoints with its file have dropped. A folder drops the deleted values
   * when it is copied by {@link CheckpointDraft.saveAs} or `NextGeneration.rowsFrom`, and its later checkpoints inherit that.
   *
   * `folders` lists all checkpoints, also unfinished ones. During the call, new ones may be created, but none may be
   * renamed, removed, edited or detached. A file with a link in any other folder is replaced by a copy, after `reserve`.
   */
  wipe(folders: () => readonly string[], reserve?: ReserveRoom): Promise<void>;
  files(folder: string): readonly CheckpointFile[];
  remove(folder: string): Promise<void>;
}
