import { chmodSync, existsSync, readFileSync, writeFileSync } from 'node:fs';
import { parseEnv } from 'node:util';

/** The start of an assignment in the forms that Docker Compose or a shell accepts, such as `export NAME = `. */
const assignmentOf = (name) => new RegExp(`^[ \\t]*(export[ \\t]+)?${name}[ \\t]*[=:][ \\t]*`);

/** An environment file. Keeps its comments, its line endings and the order of its lines. */
export class EnvFile {
  /** @param {string} file */
  constructor(file) {
    this.file = file;
    // Latin-1 keeps every byte, whichever encoding the other lines have.
    const text = existsSync(file) ? withoutMark(readFileSync(file)).toString('latin1') : '';
    this.lineEnd = text.includes('\r\n') ? '\r\n' : '\n';
    this.lines = text === '' ? [] : text.replace(/[\r\n]+$/, '').split(/\r\n?|\n/);
  }

  /**
   * Returns the value of the last assignment; `undefined` if there is none or it is empty.
   * @param {string} name
   * @returns {string | undefined}
   */
  valueOf(name) {
    const assignment = assignmentOf(name);
    const text = this.lines.findLast((line) => assignment.test(line))?.replace(assignment, '') ?? '';
    return parseEnv(`VALUE=${text}`).VALUE || undefined;
  }

  /**
   * @param {string} name
   * @param {string} value
   */
  set(name, value) {
    const assignment = assignmentOf(name);
    const at = this.lines.findLastIndex((line) => assignment.test(line));
    const model = at >= 0 ? this.lines[at] : this.lines.findLast((line) => assignmentOf('\\w+').test(line));
    const line = `${/^\s*export\s/.test(model ?? '') ? 'export ' : ''}${name}=${value}`;
    if (at >= 0) this.lines[at] = line;
    else this.lines.push(line);
  }

  /** Makes the file readable for its owner only. */
  write() {
    const text = this.lines.map((line) => line + this.lineEnd).join('');
    writeFileSync(this.file, text, { encoding: 'latin1', mode: 0o600 });
    chmodSync(this.file, 0o600);
  }
}

/**
 * Removes a byte order mark, and converts UTF-16, which PowerShell writes, to UTF-8. Shells read neither.
 * @param {Buffer} bytes
 * @returns {Buffer}
 */
function withoutMark(bytes) {
  const encoding = { fffe: 'utf-16le', feff: 'utf-16be' }[bytes.toString('hex', 0, 2)];
  if (encoding !== undefined) return Buffer.from(new TextDecoder(encoding).decode(bytes));
  return bytes.toString('hex', 0, 3) === 'efbbbf' ? bytes.subarray(3) : bytes;
}
