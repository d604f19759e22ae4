// Shows the text of messages, and Markdown as React elements. No HTML is parsed, and no image is loaded.
import MarkdownIt from 'markdown-it';
import { createElement, Fragment, type ReactNode, useMemo, useState } from 'react';
import { clipped } from '../values/json';
import { Copy } from '../widgets/notices';

type Token = ReturnType<MarkdownIt['parse']>[number];

const CHARACTERS = 6_000;
/** Deeper elements are left out, and their text is kept. */
const LEVELS = 40;
const SAFE_LINK = /^(https?:\/\/|mailto:)/i;
// Definitions such as `[1]: https://…` would disappear, and models cite their sources in that form.
const parser = new MarkdownIt({ html: false, linkify: true }).disable('reference');
parser.linkify.set({ fuzzyLink: false });

/** Long texts are parsed on demand. With `isVerbatim`, every character is shown as it is. */
export function Markdown({ text, isVerbatim = false }: { text: string; isVerbatim?: boolean }) {
  const [limit, setLimit] = useState(CHARACTERS);
  const content = useMemo(
    () => (isVerbatim ? clipped(text, limit) : elementsOf(parser.parse(clipped(text, limit), {}), text)),
    [text, limit, isVerbatim],
  );
  return (
    <div className={isVerbatim ? 'markdown verbatim' : 'markdown'} dir="auto">
      {content}
      {text.length > limit && (
        <button className="link" onClick={() => setLimit(limit + 5 * CHARACTERS)}>
          Show more
        </button>
      )}
    </div>
  );
}

/** The tokens may be those of only the beginning of `source`. */
function elementsOf(tokens: readonly Token[], source: string): ReactNode {
  const open: { token?: Token; children: ReactNode[] }[] = [{ children: [] }];
  for (const token of tokens) {
    if (token.nesting === 1) open.push({ token, children: [] });
    else if (token.nesting === 0) open.at(-1)!.children.push(leafOf(token, source));
    else {
      const { token: start, children } = open.pop()!;
      const parent = open.at(-1)!.children;
      if (start!.hidden || open.length > LEVELS) for (const child of children) parent.push(child);
      else parent.push(containerOf(start!, keyed(children)));
    }
  }
  return keyed(open[0]!.children);
}

const keyed = (children: readonly ReactNode[]): ReactNode =>
  children.map((child, key) => (typeof child === 'string' ? child : createElement(Fragment, { key }, child)));

function containerOf(token: Token, children: ReactNode): ReactNode {
  const { tag } = token;
  if (tag === 'a') return <Link href={token.attrGet('href')}>{children}</Link>;
  // The page has its own outline.
  if (/^h\d$/.test(tag)) return <p className={`heading ${tag}`}>{children}</p>;
  if (tag === 'ol') return <ol start={Number(token.attrGet('start') ?? 1)}>{children}</ol>;
  if (tag === 'table')
    return (
      <div className="scroll" tabIndex={0}>
        <table>{children}</table>
      </div>
    );
  return createElement(
    tag,
    { className: token.attrGet('style')?.replace('text-align:', 'align-') },
    children,
  );
}

function leafOf(token: Token, source: string): ReactNode {
  const { type, content } = token;
  if (type === 'inline') return elementsOf(token.children ?? [], source);
  if (type === 'code_inline') return <code>{content}</code>;
  if (type === 'fence' || type === 'code_block')
    return <Code text={content} whole={() => wholeBlock(token, source)} />;
  if (type === 'softbreak' || type === 'hardbreak') return <br />;
  if (type === 'image')
    return (
      <span className="badge" title={token.attrGet('src')?.slice(0, 200)}>
        Image{content && `: ${content}`}
      </span>
    );
  return type === 'hr' ? <hr /> : content;
}

function wholeBlock(shown: Token, source: string): string {
  const isSame = ({ type, map }: Token): boolean => type === shown.type && map?.[0] === shown.map?.[0];
  return (parser.parse(source, {}).find(isSame) ?? shown).content;
}

function Link({ href, children }: { href: string | null; children: ReactNode }) {
  if (!href || !SAFE_LINK.test(href)) return children;
  return (
    <a href={href} title={href} target="_blank" rel="noopener noreferrer nofollow">
      {children}
    </a>
  );
}

/** `whole` returns the code to copy, if `text` may be shortened. */
export function Code({ text, whole = () => text }: { text: string; whole?: () => string }) {
  return (
    <div className="code">
      <pre tabIndex={0}>{text}</pre>
      <Copy label="Copy the code" text={whole} />
    </div>
  );
}
