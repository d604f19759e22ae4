import { freePorts } from './free-ports';

/** Goal: two servers of one test never get the same port, although a port looks free until its server starts. */
test('free ports are consecutive and are not returned twice', async () => {
  const blocks: (readonly number[])[] = [];
  for (let call = 0; call < 50; call++) blocks.push(await freePorts(9));
  for (const [first = 0, ...others] of blocks) expect(others).toEqual(others.map((_, at) => first + at + 1));
  expect(new Set(blocks.flat()).size).toBe(450);
});

test('tests that run at once get different ports', async () => {
  const ports = [];
  // Each copy of the module stands for a process. Without reservations, two of them would choose the same block.
  const copies = [];
  for (let count = 0; count < 40; count++) {
    jest.resetModules();
    const copy = jest.requireActual<typeof import('./free-ports')>('./free-ports');
    copies.push(copy);
    ports.push(...(await copy.freePorts(1)));
  }
  for (const copy of copies) copy.releasePorts();
  expect(new Set(ports).size).toBe(40);
});
