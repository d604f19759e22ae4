import { readFileSync } from 'node:fs';
import { decodeText, InputError, unquoted } from '#contracts';
import { StartError } from './start-error';
import { type ValueForm, withHome } from './value-forms';
import {
  FILE_VARIABLES,
  SECRET_VARIABLES,
  VARIABLES,
  type Read,
  type ValueOf,
  type VariableName,
} from './variables';

/** Returns a function that reads and parses variables. It throws a {@link StartError} for an invalid value. */
export function reader(environment: NodeJS.ProcessEnv): Read {
  const read = <Name extends VariableName>(name: Name): ValueOf<Name> | undefined => {
    const variable: ValueForm<unknown> = VARIABLES[name];
    const given = textOf(environment, name);
    const text = unquoted(given);
    if (text === '') return undefined;
    const value = variable.parse(variable.isVerbatim ? given : text) as ValueOf<Name> | undefined;
    if (value === undefined) {
      const shown = SECRET_VARIABLES.includes(name) ? 'its value' : JSON.stringify(text.slice(0, 80));
      throw new StartError(
        `${name} must be ${variable.form}, not ${shown}. Example: ${name}=${variable.example}`,
      );
    }
    return value;
  };
  const emptyFile = (name: VariableName): string | undefined => {
    const path = filePathOf(environment, name);
    return path && `${name}_FILE names the empty file ${path}`;
  };
  return Object.assign(read, { emptyFile });
}

/** The path in `<name>_FILE`, if the variable can be read from a file. */
export function filePathOf(environment: NodeJS.ProcessEnv, name: VariableName): string | undefined {
  if (!FILE_VARIABLES.includes(name)) return undefined;
  return withHome(unquoted(environment[`${name}_FILE`] ?? '')) || undefined;
}

function textOf(environment: NodeJS.ProcessEnv, name: VariableName): string {
  const given = environment[name] ?? '';
  const filePath = filePathOf(environment, name);
  if (filePath === undefined) return given;
  if (unquoted(given)) throw new StartError(`${name} and ${name}_FILE are both set. Set only one of them.`);
  try {
    return decodeText(readFileSync(filePath)).trim();
  } catch (error) {
    if (error instanceof InputError) throw new StartError(`${name}_FILE, ${error.message}`);
    const example = `${name}_FILE=/run/secrets/${name.toLowerCase()}`;
    throw new StartError(`${name}_FILE must be the path of a readable file. Example: ${example}`, {
      cause: error,
    });
  }
}
