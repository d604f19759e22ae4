/** A release, as an operator finds it in docs/operations/upgrade.md. */
export interface Release {
  readonly name: string;
  /** The heading of the first steps for an upgrade from it. The latest release has none. */
  readonly section?: string;
}

export const FIRST_RELEASE: Release = {
  name: '0.1.0 (commit db08f05b or earlier)',
  section: 'From db08f05b (format 1)',
};
const SECOND_RELEASE: Release = { name: '0.1.0 (commit 2e82a0d9)', section: 'From 2e82a0d9 (format 2)' };

/** By `format` in `node.json`, which is not the data format in the headings. The first release has also written 2. */
export const RELEASES: ReadonlyMap<number, Release> = new Map([
  [1, FIRST_RELEASE],
  [2, SECOND_RELEASE],
  [3, SECOND_RELEASE],
  [4, { name: '0.1.0 (a build such as commit 8f3bd105)', section: 'From 8f3bd105 (format 3)' }],
  [5, { name: '0.1.0 (commit 902c2d48)', section: 'From 902c2d48 (format 4)' }],
  [6, { name: '0.2.0', section: 'From 0.2.0 (format 5)' }],
  [7, { name: '0.3.0', section: 'From 0.3.0 (format 6)' }],
  [8, { name: '0.4.0', section: 'From 0.4.0 (format 7)' }],
  [9, { name: '0.5.0' }],
]);
