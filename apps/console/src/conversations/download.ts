/** Offers a JSON text as a file. */
export function download(name: string, json: string): void {
  const link = document.createElement('a');
  link.href = URL.createObjectURL(new Blob([json], { type: 'application/json' }));
  link.download = `${name.replace(/[^\w-]+/g, '_').slice(0, 100)}.json`;
  link.click();
  URL.revokeObjectURL(link.href);
}
