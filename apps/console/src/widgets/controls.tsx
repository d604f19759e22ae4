import { ChevronLeftIcon, ChevronRightIcon, type Icon, SearchIcon, XIcon } from '@primer/octicons-react';
import { type ComponentProps, type ReactNode, useEffect, useRef, useState } from 'react';
import { hrefOf, navigate, useRoute } from '../shell/route';

export function IconButton({
  icon: Picture,
  label,
  ...button
}: { icon: Icon; label: string } & ComponentProps<'button'>) {
  return (
    <button type="button" className="icon" aria-label={label} title={label} {...button}>
      <Picture />
    </button>
  );
}

/** Edits the filter of the route. It applies on Enter, because incomplete filters can be expensive. */
export function FilterBox({ placeholder }: { placeholder: string }) {
  const { q = '' } = useRoute();
  const [text, setText] = useState(q);
  useEffect(() => setText(q), [q]);
  return (
    <div className="filter">
      <SearchIcon />
      <input
        type="search"
        aria-label="Filter"
        placeholder={placeholder}
        spellCheck={false}
        autoCapitalize="off"
        value={text}
        onKeyDown={({ key }) => key === 'Enter' && navigate({ q: text.trim() })}
        onChange={({ target }) => {
          setText(target.value);
          if (target.value === '') navigate({ q: '' });
        }}
      />
      <kbd className="wide-only">{text.trim() === q ? '/' : 'Enter'}</kbd>
    </div>
  );
}

/** The cursors of the visited pages. A change of `scope` returns to the first page. */
export function usePaging(...scope: readonly unknown[]) {
  const key = JSON.stringify(scope);
  const [state, setState] = useState({ key, cursors: [] as readonly string[] });
  const cursors = state.key === key ? state.cursors : [];
  return {
    cursors,
    cursor: cursors.at(-1),
    set: (next: readonly string[]) => setState({ key, cursors: next }),
  };
}

/** One page of items that are in memory. If the list shrinks, its last page takes the place of a later one. */
export function usePagesOf<Item>(
  all: readonly Item[],
  rows: number,
): { items: readonly Item[]; paging: ReturnType<typeof usePaging>; next: string | undefined } {
  const { cursors: visited, set } = usePaging();
  const cursors = visited.filter((offset) => Number(offset) < all.length);
  const cursor = cursors.at(-1);
  const end = Number(cursor ?? 0) + rows;
  const next = end < all.length ? `${end}` : undefined;
  return { items: all.slice(end - rows, end), paging: { cursors, cursor, set }, next };
}

export function Pager({
  paging: { cursors, cursor, set },
  next,
  children,
}: {
  paging: ReturnType<typeof usePaging>;
  next: string | undefined;
  children?: ReactNode;
}) {
  const hasPages = (cursor ?? next) !== undefined;
  if (!hasPages && !children) return null;
  return (
    <div className="pager row muted">
      <span className="grow">{children}</span>
      {hasPages && (
        <>
          Page {cursors.length + 1}
          <IconButton
            icon={ChevronLeftIcon}
            label="Previous page"
            disabled={!cursor}
            onClick={() => set(cursors.slice(0, -1))}
          />
          <IconButton
            icon={ChevronRightIcon}
            label="Next page"
            disabled={!next || next === cursor}
            onClick={() => set([...cursors, next!])}
          />
        </>
      )}
    </div>
  );
}

/** Opens an object or a stream in the panel. In a table, the link covers its whole row. */
export function ItemLink({ id }: { id: string }) {
  const route = useRoute();
  return (
    <a data-row className="item clip" href={hrefOf({ ...route, id })} aria-current={route.id === id}>
      {id}
    </a>
  );
}

/** The details of the open object or stream. It takes the focus, and returns it when it closes. */
export function Panel({
  title,
  actions,
  className = '',
  children,
}: {
  title: string;
  actions?: ReactNode;
  className?: string;
  children: ReactNode;
}) {
  const content = useRef<HTMLDivElement>(null);
  useEffect(() => {
    const opener = document.activeElement as HTMLElement | null;
    content.current?.focus();
    return () => {
      if (document.activeElement === document.body) opener?.focus();
    };
  }, []);
  return (
    <aside className={`panel ${className}`} aria-label="Details">
      <div className="row">
        <h2 className="clip grow" title={title}>
          {title}
        </h2>
        {actions}
        <IconButton
          icon={XIcon}
          label="Close"
          onClick={() => navigate({ id: undefined, run: undefined, step: undefined })}
        />
      </div>
      <div className="stack" ref={content} tabIndex={0}>
        {children}
      </div>
    </aside>
  );
}
