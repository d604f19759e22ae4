import { freePorts } from './free-ports';

/** Goal: two servers of one test never get the same port, although a port looks free until its server starts. */
test('free ports are consecutive and are not returned twice', async () => {
  const blocks: (readonly number[])[] = [];
  for (let call = 0; call < 50; call++) blocks.push(await freePorts(9));
  for (const [first = 0, ...others] of blocks) expect(others).toEqual(others.map((_, at) => first + at + 1));
  expect(new Set(blocks.flat()).size).toBe(450);
});
