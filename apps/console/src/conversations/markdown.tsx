// Shows Markdown as React elements. No HTML is parsed, and no image is loaded.
import MarkdownIt from 'markdown-it';
import { createElement, Fragment, type ReactNode, useMemo, useState } from 'react';
import { Copy } from '../widgets/notices';

type Token = ReturnType<MarkdownIt['parse']>[number];

const CHARACTERS = 6_000;
/** Deeper elements are left out, and their text is kept. */
const LEVELS = 40;
const SAFE_LINK = /^(https?:\/\/|mailto:)/i;
const parser = new MarkdownIt({ html: false, linkify: true });
parser.linkify.set({ fuzzyLink: false });

/** Long texts are parsed on demand. */
export function Markdown({ text }: { text: string }) {
  const [limit, setLimit] = useState(CHARACTERS);
  const content = useMemo(() => elementsOf(parser.parse(text.slice(0, limit), {})), [text, limit]);
  return (
    <div className="markdown" dir="auto">
      {content}
      {text.length > limit && (
        <button className="link" onClick={() => setLimit(limit + 5 * CHARACTERS)}>
          Show more
        </button>
      )}
    </div>
  );
}

function elementsOf(tokens: readonly Token[]): ReactNode {
  const open: { token?: Token; children: ReactNode[] }[] = [{ children: [] }];
  for (const token of tokens) {
    if (token.nesting === 1) open.push({ token, children: [] });
    else if (token.nesting === 0) open.at(-1)!.children.push(leafOf(token));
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

function leafOf(token: Token): ReactNode {
  const { type, content } = token;
  if (type === 'inline') return elementsOf(token.children ?? []);
  if (type === 'code_inline') return <code>{content}</code>;
  if (type === 'fence' || type === 'code_block') return <Code text={content} />;
  if (type === 'softbreak' || type === 'hardbreak') return <br />;
  if (type === 'image')
    return (
      <span className="badge" title={token.attrGet('src')?.slice(0, 200)}>
        Image{content && `: ${content}`}
      </span>
    );
  return type === 'hr' ? <hr /> : content;
}

function Link({ href, children }: { href: string | null; children: ReactNode }) {
  if (!href || !SAFE_LINK.test(href)) return children;
  return (
    <a href={href} title={href} target="_blank" rel="noopener noreferrer nofollow">
      {children}
    </a>
  );
}

export function Code({ text }: { text: string }) {
  return (
    <div className="code">
      <pre tabIndex={0}>{text}</pre>
      <Copy label="Copy the code" text={() => text} />
    </div>
  );
}
