import { cell, markdownTable } from '../markdown-table';
import { pythonRunsBench } from '../python';
import { CONCURRENT_RUNS, type RunShape, SLEEP_MS, type SystemName, THREE_STEPS } from './agent';
import { installRestate } from './restate-packages';
import { measureSpeed, type Speed, type SpeedOptions } from './speed';
import { measureStoredBytes } from './stored-bytes';

interface Options extends SpeedOptions {
  readonly objects: number;
  readonly rows: readonly string[] | undefined;
  readonly print: (line: string) => void;
}

type Row = readonly string[];

/** The rows that compare with Restate, and the default. */
const COMPARED_ROWS = ['one', 'three', 'bytes'];
const ROWS = [...COMPARED_ROWS, 'python'];
const SYSTEMS: readonly SystemName[] = ['AgentState', 'Restate'];

const SIZES = [
  { row: 'one', nodeCount: 1, label: 'one node' },
  { row: 'three', nodeCount: 3, label: 'three nodes' },
];

const FIGURES: readonly { readonly label: string; readonly figure: keyof Speed; readonly digits: number }[] =
  [
    { label: `runs per second, ${CONCURRENT_RUNS} at a time`, figure: 'runsPerSecond', digits: 0 },
    { label: 'CPU time of all processes per run, ms', figure: 'cpuMsPerRun', digits: 1 },
    { label: 'a lone run, from send to result, ms', figure: 'loneRunMs', digits: 1 },
    { label: 'a step in a run of 200 steps, ms', figure: 'stepMs', digits: 2 },
    { label: `a step of 2 kB and a sleep of ${SLEEP_MS} ms, ms`, figure: 'stepAndSleepMs', digits: 1 },
  ];

const LARGE_INPUT: RunShape = { ...THREE_STEPS, inputBytes: 10_000 };
const STORED_RUNS: readonly { readonly label: string; readonly shape: RunShape }[] = [
  { label: 'three steps', shape: THREE_STEPS },
  { label: 'three steps, and an input of 10 kB', shape: LARGE_INPUT },
  { label: 'the same with a sleep after each step', shape: { ...LARGE_INPUT, sleeps: true } },
];

/** Prints the tables of the section "Runs" in bench/README.md, and its rows in README.md. */
export async function runsBench(options: Options): Promise<void> {
  const { rows = COMPARED_ROWS, print } = options;
  const unknown = rows.find((row) => !ROWS.includes(row));
  if (unknown !== undefined) throw new Error(`unknown row ${unknown}; use ${ROWS.join(', ')}`);
  if (rows.some((row) => COMPARED_ROWS.includes(row))) {
    const names = (await installRestate(print)) ? SYSTEMS : SYSTEMS.slice(0, 1);
    const headlines = await compareSpeed(names, rows, options);
    if (rows.includes('bytes')) headlines.push(await compareStoredBytes(names, options));
    print('For README.md:');
    print(markdownTable([['measured', 'AgentState', 'compared with'], ...headlines]));
  }
  if (rows.includes('python')) await pythonRunsBench(options);
}

/** Prints its table, and returns its rows for README.md. */
async function compareSpeed(
  names: readonly SystemName[],
  rows: readonly string[],
  options: Options,
): Promise<Row[]> {
  const columns: { readonly title: string; readonly speed: Speed | undefined }[] = [];
  const headlines: Row[] = [];
  for (const { nodeCount, label } of SIZES.filter(({ row }) => rows.includes(row))) {
    const speeds = await measureSpeed(names, nodeCount, options);
    columns.push(...SYSTEMS.map((name) => ({ title: `${name}, ${label}`, speed: speeds.get(name) })));
    const [ours = NaN, restate] = SYSTEMS.map((name) => speeds.get(name)?.runsPerSecond);
    const mark = ours < (restate ?? 0) ? '**slower:** ' : '';
    headlines.push(headline(`${mark}runs of three stored steps per second; ${label}`, ours, restate));
  }
  if (columns.length === 0) return [];
  const body = FIGURES.map(({ label, figure, digits }) => [
    label,
    ...columns.map(({ speed }) => cell(speed?.[figure], digits)),
  ]);
  options.print(markdownTable([['measured', ...columns.map(({ title }) => title)], ...body]));
  return headlines;
}

/** Prints its table, and returns its row for README.md. */
async function compareStoredBytes(names: readonly SystemName[], { seconds, print }: Options): Promise<Row> {
  const results: { readonly label: string; readonly bytes: readonly number[] }[] = [];
  for (const { label, shape } of STORED_RUNS) {
    const bytes: number[] = [];
    for (const name of names) bytes.push(await measureStoredBytes(name, shape, seconds));
    results.push({ label, bytes });
  }
  const body = results.map(({ label, bytes }) => [label, ...bytes.map((count) => cell(count))]);
  print(markdownTable([['stored bytes of a finished run', ...SYSTEMS], ...body]));
  const [ours = NaN, restate] = results[0]?.bytes ?? [];
  const mark = ours > (restate ?? Infinity) ? '**larger:** ' : '';
  return headline(`${mark}bytes on disk for a finished run of three steps`, ours, restate);
}

function headline(label: string, ours: number, restate: number | undefined): Row {
  return [label, cell(ours), restate === undefined ? '' : `Restate: ${cell(restate)}`];
}
