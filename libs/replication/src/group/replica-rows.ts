import { ByteReader, ByteWriter, CodecError } from '#codec';
import { logIndex, type LogIndex, memberId, type MemberId } from '#contracts';
import type { ConfState } from '#raft';
import type { StateReader } from '#state-machine';
import { parseJson } from '../protocol/json-bodies';

/**
 * Key of the configuration that a replica has applied. It is a row of the state, written together with the entry that
 * changed it, so state and configuration never disagree after a crash. Its table byte is above all of the state
 * machine's tables. The value is JSON, because it is small and rarely written.
 */
export const CONF_STATE_KEY = new Uint8Array([0xfe, 0x01]);

export function encodeConfState(conf: ConfState): Uint8Array {
  return new TextEncoder().encode(JSON.stringify(conf));
}

/** The configuration of a member that has received none yet: it cannot campaign, and waits for a leader. */
const NO_CONFIGURATION: ConfState = {
  voters: [],
  votersOutgoing: [],
  learners: [],
  learnersNext: [],
  autoLeave: false,
};

export function readConfiguration(reader: StateReader): ConfState {
  const row = reader.get(CONF_STATE_KEY);
  return row === undefined ? NO_CONFIGURATION : decodeConfState(row);
}

export function decodeConfState(bytes: Uint8Array): ConfState {
  const raw = parseJson(bytes) as Record<string, unknown> | null;
  const members = (name: string): MemberId[] => {
    const list = raw?.[name];
    if (!Array.isArray(list) || !list.every((value) => Number.isSafeInteger(value) && value >= 0))
      throw new CodecError(`configuration row: ${name} is not a list of members`);
    return list.map((value) => memberId(value as number));
  };
  return {
    voters: members('voters'),
    votersOutgoing: members('votersOutgoing'),
    learners: members('learners'),
    learnersNext: members('learnersNext'),
    autoLeave: raw?.['autoLeave'] === true,
  };
}

/** Key of the log index at which this state was installed as a whole: at the start of its group, or by a snapshot. */
export const INSTALLED_KEY = new Uint8Array([0xfe, 0x02]);

/** Exists in a state that differs from that of a majority, so that it is not used again. */
export const OUTVOTED_KEY = new Uint8Array([0xfe, 0x03]);

export function encodeInstalled(index: LogIndex): Uint8Array {
  const writer = new ByteWriter(8);
  writer.u64(index);
  return writer.finish();
}

export function readInstalled(reader: StateReader): LogIndex | undefined {
  const row = reader.get(INSTALLED_KEY);
  return row === undefined ? undefined : logIndex(new ByteReader(row).u64());
}
