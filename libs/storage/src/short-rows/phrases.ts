// The texts that the rows of runs have in common. Stored rows refer to them by their position, so this list may only grow at
// its end, to 256 phrases. If the JSON of runs changes, rows that lack these phrases only take more space.
const TEXTS: readonly string[] = [
  // Ids and labels.
  'runs/run/',
  'runs/result/',
  'runs/queue/',
  'runs/events/',
  '\x08runs.run',
  '\x06events,runs/events/',
  '\x06status',
  '\x06thread',
  '\x0bruns.result\x01\x06thread',
  '\x0aruns.queue\x02\x05state\x05ready\x06thread',
  // The members of every object.
  '{"id":"runs/run/',
  '{"id":"runs/result/',
  '{"id":"runs/queue/',
  '","ns":"',
  '"},"parents":[],"commit":"',
  '"},"ttl_seconds":',
  ',"expires_at":"',
  '","parents":[],"commit":"',
  '","commit_seq":',
  ',"created_seq":',
  ',"created_at":"',
  '","not_before":"',
  '","ts":"',
  // Runs.
  '","type":"runs.run","body":{"format":1,"id":"',
  '","thread":"',
  '","key":"',
  '","retention_seconds":',
  '"status":"queued"',
  '"status":"running"',
  '"status":"done"',
  ',"attempts":0,"failures":0,"interrupted":false,"restart":false,"questions":[],"answers":[],"input":',
  ',"attempts":1,"failures":0,"interrupted":true,"restart":false,"questions":[],"answers":[],"input":',
  ',"stay":{"listener":"',
  '","token":',
  ',"delays":0,"answers":0}',
  ',"worker":"worker-',
  '","max_attempts":5,"retry_delay_ms":1000',
  ',"error":null,"output":',
  '},"tags":{"events":"runs/events/',
  ',"thread":"',
  // Results.
  '","type":"runs.result","body":{"name":"',
  '","value":',
  ',"order":',
  '},"tags":{"thread":"',
  // Queues.
  '","type":"runs.queue","body":{"thread":"',
  '","runs":["',
  '"]},"tags":{"state":"ready","thread":"',
];

export interface Phrase {
  readonly number: number;
  readonly bytes: Uint8Array;
}

export const PHRASES: readonly Phrase[] = TEXTS.map((text, number) => ({
  number,
  bytes: new TextEncoder().encode(text),
}));

/** For each byte, the phrases that begin with it, the longest one first. */
export const PHRASES_BY_START: readonly (readonly Phrase[])[] = Array.from({ length: 256 }, (_, start) =>
  PHRASES.filter(({ bytes }) => bytes[0] === start).sort(
    (left, right) => right.bytes.length - left.bytes.length,
  ),
);
