import { type KeyboardEvent, useState } from 'react';
import { firstPage, useRead } from '../api/reads';
import { Modal } from '../widgets/dialogs';
import { useTabs } from './contents';
import { focusRow } from './keyboard';
import { GLOBAL_VIEWS, hrefOf, NAMESPACE_NAME, type Route, useRoute } from './route';

const SHOWN = 8;
type Entry = readonly [kind: string, label: string, target: Partial<Route>];

/** Opens a view, a namespace or an object by its name, including deleted objects and namespaces that only have streams. */
export function Palette({ onClose }: { onClose: () => void }) {
  const { ns } = useRoute();
  const { tabs } = useTabs();
  const [text, setText] = useState('');
  const { data } = useRead(['palette'], (client) => firstPage(client.namespaces({ pageSize: 1_000 })));
  const names = data?.items.map((item) => item.ns) ?? [];
  const entries = [
    ...GLOBAL_VIEWS.map((view): Entry => ['View', view, { view }]),
    ...names.map((name): Entry => ['Namespace', name, { view: 'namespace', ns: name }]),
    ...(ns ? tabs : []).map((view): Entry => ['View', view, { view, ns }]),
  ]
    .filter(([, label]) => label.toLowerCase().includes(text.toLowerCase()))
    .slice(0, SHOWN);
  if (ns && text) entries.push(['Open as object', text, { view: 'objects', ns, id: text }]);
  if (NAMESPACE_NAME.test(text) && !names.includes(text))
    entries.push(['Open as namespace', text, { view: 'namespace', ns: text }]);

  const onKeyDown = (event: KeyboardEvent) => {
    const { key, target, currentTarget } = event;
    if (key === 'ArrowDown' || key === 'ArrowUp') focusRow(currentTarget, key === 'ArrowDown' ? 1 : -1);
    else if (key === 'Enter' && target instanceof HTMLInputElement) currentTarget.querySelector('a')?.click();
    else return;
    event.preventDefault();
  };
  return (
    <Modal title="Go to" onClose={onClose}>
      <div className="palette" onKeyDown={onKeyDown}>
        <input
          data-row
          aria-label="Name"
          placeholder="Namespace, object or view"
          onChange={(event) => setText(event.target.value)}
        />
        {entries.map(([kind, label, target]) => (
          <a key={`${kind} ${label}`} data-row className="row" href={hrefOf(target)} onClick={onClose}>
            <span className="clip grow">{label}</span>
            <small>{kind}</small>
          </a>
        ))}
      </div>
      <small className="row wrap">
        <kbd>/</kbd> Filter <kbd>j k</kbd> Rows <kbd>1–7</kbd> Tabs <kbd>Esc</kbd> Close
      </small>
    </Modal>
  );
}
