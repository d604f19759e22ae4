const KEY = 'agentstate-theme';
const { style } = document.documentElement;

/** Without a stored choice, the page follows the system. */
export function restoreTheme(): void {
  style.colorScheme = storage()?.getItem(KEY) ?? '';
}

export function toggleTheme(): void {
  const system = matchMedia('(prefers-color-scheme: dark)').matches ? 'dark' : 'light';
  const next = (style.colorScheme || system) === 'dark' ? 'light' : 'dark';
  style.colorScheme = next === system ? '' : next;
  storage()?.setItem(KEY, style.colorScheme);
}

/** Browsers that block cookies throw on access. */
function storage(): Storage | undefined {
  try {
    return localStorage;
  } catch {
    return undefined;
  }
}
