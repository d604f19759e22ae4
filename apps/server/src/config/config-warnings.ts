import { unquoted } from '#contracts';
import { dataDirOf } from './data-dir';
import { reader } from './read-variable';
import { unknownVariables } from './unknown-variables';
import type { ValueForm } from './value-forms';
import { VARIABLES } from './variables';

/** Describes settings that are accepted, but probably not meant as they are read. Never contains a value. */
export function configWarnings(environment: NodeJS.ProcessEnv): readonly string[] {
  const warnings = [...unknownVariables(environment)];
  for (const [name, form] of Object.entries<ValueForm<unknown>>(VARIABLES)) {
    const given = environment[name] ?? '';
    if (!form.isVerbatim || unquoted(given) === '' || form.parse(given) === form.parse(unquoted(given)))
      continue;
    warnings.push(`${name} has quotes, spaces or a CR around it; they count as part of the value.`);
  }
  const read = reader(environment);
  const emptyKey = read.emptyFile('CAP_KEY_ACTIVE');
  const isOpen = read('CAP_KEY_ACTIVE') === undefined && (read('OIDC_ISSUERS') ?? []).length === 0;
  if (isOpen && emptyKey !== undefined) warnings.push(`${emptyKey}, so this node checks no tokens.`);
  if (dataDirOf(environment) !== (read('DATA_DIR') ?? './data')) {
    warnings.push(
      'The name of the data folder contains the quotes, CR, spaces or ~ of DATA_DIR. Stop the node and rename the folder.',
    );
  }
  return warnings;
}
