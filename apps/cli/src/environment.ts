import { unquoted } from '#contracts';

/** Variables that commands and libraries read directly. The server parses its others itself. */
const READ_DIRECTLY =
  /^(AGENTSTATE_|AWS_|OTEL_|CAP_|OIDC_|RAFT_SKIP_ENTRIES$|ADMIN_PORT$|HTTP_HOST$|TLS_CERT_PATH$)/;

/** Removes the quotes and line endings that environment files leave around these variables. */
export function cleanVariables(environment: NodeJS.ProcessEnv): void {
  for (const [name, value = ''] of Object.entries(environment)) {
    if (READ_DIRECTLY.test(name) && unquoted(value) !== value) environment[name] = unquoted(value);
  }
}
