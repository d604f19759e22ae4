// Goal: a tree of units holds its run and counts time exactly while it works. Method: count the open holds, on a fake clock.
import { WorkUnit } from './work-unit.js';

beforeEach(() => jest.useFakeTimers());
afterEach(() => jest.useRealTimers());

function held(beforeIdle = (): Promise<unknown> => Promise.resolve()) {
  const root = new WorkUnit();
  let holds = 0;
  async function hold<Result>(work: () => Result | Promise<Result>): Promise<Result> {
    holds += 1;
    return Promise.resolve(work()).finally(() => (holds -= 1));
  }
  const result = root.hold({ hold }, () => new Promise(() => undefined), beforeIdle);
  const isWorking = () => jest.advanceTimersByTimeAsync(10).then(() => holds > 1);
  return { root, result, isWorking };
}

test('the run is held while any unit works', async () => {
  const { root, isWorking } = held();
  const asking = root.child();
  const working = root.child();
  const endWait = asking.child().wait();
  expect(await isWorking()).toBe(true);
  working.end();
  expect(await isWorking()).toBe(false);
  endWait();
  expect(await isWorking()).toBe(true);
});

test('the wait of an ended unit no longer counts', async () => {
  const { root, isWorking } = held();
  const unit = root.child();
  unit.wait();
  unit.end();
  expect(await isWorking()).toBe(true);
});

test('beforeIdle is held, and is repeated if a unit has worked during it', async () => {
  const writes: ((value: unknown) => void)[] = [];
  const { root, isWorking } = held(() => new Promise((resolve) => writes.push(resolve)));
  root.child().wait();
  expect(await isWorking()).toBe(true);
  root.child().end();
  writes[0]?.(null);
  expect(await isWorking()).toBe(true);
  writes[1]?.(null);
  expect(await isWorking()).toBe(false);
});

test('an error of beforeIdle fails the work', async () => {
  const { root, result } = held(() => Promise.reject(new Error('full')));
  root.wait();
  await expect(result).rejects.toThrow('full');
});

test('a timer adds up the work around a wait, and ends with its unit', () => {
  const unit = new WorkUnit();
  const onTimeout = jest.fn();
  unit.setTimeout(onTimeout, 100);
  unit.setTimeout(onTimeout, 200);
  jest.advanceTimersByTime(60);
  const endWait = unit.child().wait();
  jest.advanceTimersByTime(1_000);
  endWait();
  jest.advanceTimersByTime(39);
  expect(onTimeout).not.toHaveBeenCalled();
  jest.advanceTimersByTime(1);
  unit.end();
  jest.advanceTimersByTime(1_000);
  expect(onTimeout).toHaveBeenCalledTimes(1);
});
