import { encodeUtf8 } from '#codec';
import { isContainerAt, isNameAt, isObjectAt, type JsonSpan, stringEnd, valueEnd } from './json-spans';
import type { SingularPath } from './singular-path';

const QUOTE = 0x22;
const COMMA = 0x2c;
const CLOSE_ARRAY = 0x5d;
const CLOSE_OBJECT = 0x7d;
/** The ends of shorter arrays and objects are found again instead of being remembered. */
const REMEMBERED_BYTES = 2_048;

/** The paths that begin with the same steps. Its children are created when a value has this depth. */
class PathNode {
  /** Indexes of the paths that end here. */
  readonly ending: readonly number[];
  private children: Children | undefined;

  constructor(
    private readonly paths: readonly (readonly [index: number, path: SingularPath])[],
    private readonly depth: number,
  ) {
    this.ending = paths.filter(([, path]) => path.length === depth).map(([index]) => index);
  }

  get next(): Children {
    if (this.children) return this.children;
    const steps = new Set(this.paths.flatMap(([, path]) => path[this.depth] ?? []));
    const children: Children = { members: [], elements: new Map(), fromEnd: [] };
    for (const step of steps) {
      const node = new PathNode(
        this.paths.filter(([, path]) => path[this.depth] === step),
        this.depth + 1,
      );
      // Stored names are encoded as by `JSON.stringify`.
      if (typeof step === 'string') children.members.push({ name: encodeUtf8(JSON.stringify(step)), node });
      else if (step >= 0) children.elements.set(step, node);
      else children.fromEnd.push({ index: step, node });
    }
    return (this.children = children);
  }
}

interface Children {
  readonly members: { readonly name: Uint8Array; readonly node: PathNode }[];
  readonly elements: Map<number, PathNode>;
  readonly fromEnd: { readonly index: number; readonly node: PathNode }[];
}

/** Finds the values at several paths in one pass over compact JSON, without parsing it. */
export class JsonPaths {
  private readonly root: PathNode;

  constructor(private readonly paths: readonly SingularPath[]) {
    this.root = new PathNode([...paths.entries()], 0);
  }

  /** Returns a span for each path inside the value at `start`, in their order; `undefined` where there is no value. */
  find(json: Uint8Array, start: number): readonly (JsonSpan | undefined)[] {
    const search = new Search(json, this.paths.length);
    search.visit(this.root, start);
    return search.spans;
  }
}

class Search {
  readonly spans: (JsonSpan | undefined)[] = [];
  /** An index from the end visits an element again. Without these ends, each level would scan all levels within it. */
  private ends: Map<number, number> | undefined;

  constructor(
    private readonly json: Uint8Array,
    private missing: number,
  ) {}

  /** Returns the end of the value at `start`; any position once all paths are found. */
  visit(node: PathNode, start: number): number {
    const { members, elements, fromEnd } = node.next;
    let end: number;
    if (isObjectAt(this.json, start))
      end = members.length > 0 ? this.visitMembers(members, start) : this.skip(start);
    else if (isContainerAt(this.json, start) && elements.size + fromEnd.length > 0)
      end = this.visitElements(node.next, start);
    else end = this.skip(start);
    for (const index of node.ending) {
      if (this.spans[index]) continue;
      this.spans[index] = { start, end };
      this.missing -= 1;
    }
    return end;
  }

  private visitMembers(members: Children['members'], open: number): number {
    const { json } = this;
    let at = open + 1;
    while (json[at] === QUOTE && this.missing > 0) {
      const keyEnd = stringEnd(json, at);
      let node: PathNode | undefined;
      for (const member of members) if (isNameAt(json, at, keyEnd, member.name)) node = member.node;
      at = node ? this.visit(node, keyEnd + 1) : this.skip(keyEnd + 1);
      if (json[at] === COMMA) at++;
    }
    return at + 1;
  }

  private visitElements({ elements, fromEnd }: Children, open: number): number {
    const { json } = this;
    const starts: number[] = [];
    if (fromEnd.length > 0) this.ends ??= new Map();
    let at = open + 1;
    for (let index = 0; json[at] !== CLOSE_ARRAY; index++) {
      if (this.missing === 0) return at;
      if (fromEnd.length > 0) starts.push(at);
      const node = elements.get(index);
      at = node ? this.visit(node, at) : this.skip(at);
      if (json[at] === COMMA) at++;
    }
    for (const { index, node } of fromEnd) {
      const start = starts.at(index);
      if (start !== undefined) this.visit(node, start);
    }
    return at + 1;
  }

  private skip(start: number): number {
    const { json, ends } = this;
    if (!ends || !isContainerAt(json, start)) return valueEnd(json, start);
    return ends.get(start) ?? rememberEnds(json, start, ends);
  }
}

/** Returns the end of the array or object at `start`, and remembers those of the large ones within it. */
function rememberEnds(json: Uint8Array, start: number, ends: Map<number, number>): number {
  const open: number[] = [];
  for (let at = start; at < json.length; at++) {
    const byte = json[at];
    if (byte === QUOTE) at = stringEnd(json, at) - 1;
    else if (isContainerAt(json, at)) open.push(at);
    else if (byte === CLOSE_ARRAY || byte === CLOSE_OBJECT) {
      const opened = open.pop() as number;
      if (at - opened >= REMEMBERED_BYTES) ends.set(opened, at + 1);
      if (open.length === 0) return at + 1;
    }
  }
  throw new Error('stored body is not valid JSON');
}
