import type { Erasure, RemovalOptions } from './erasure.js';
import { ApiError } from './errors.js';
import { encodedId } from './ids.js';
import { stringifyJson } from './json.js';
import { callHeaders, objectOf, pageOf } from './namespace.js';
import type {
  DeleteSettingsOptions,
  NamespaceSettings,
  SettingsOptions,
  StoredSettings,
} from './namespace-settings.js';
import type { CallOptions } from './request-options.js';
import type { JsonAnswer, Sender } from './transport/sender.js';
import { wait } from './transport/waiting.js';

const POLL_MS = 500;
/** Additional time for the response to a change, because the node waits a while for its completion. */
const CHANGE_MS = 15_000;

/** The requests below `/admin/namespaces`. `Client` documents them. */
export class NamespaceAdmin {
  constructor(private readonly sender: Sender) {}

  async listSettings(options: CallOptions = {}): Promise<readonly StoredSettings[]> {
    return pageOf<StoredSettings>(await this.send('GET', '', options)).items;
  }

  async getSettings(ns: string, options: SettingsOptions = {}): Promise<StoredSettings> {
    return this.poll<StoredSettings>(`/${encodedId(ns)}`, 'active', options);
  }

  async setSettings(
    ns: string,
    settings: NamespaceSettings,
    options: SettingsOptions = {},
  ): Promise<StoredSettings> {
    const stored = objectOf<StoredSettings>(
      (await this.send('PUT', `/${encodedId(ns)}`, options, settings)).json,
    );
    return options.wait && stored.state !== 'active' ? this.getSettings(ns, options) : stored;
  }

  async deleteSettings(ns: string, options: DeleteSettingsOptions = {}): Promise<void> {
    try {
      await this.send('DELETE', `/${encodedId(ns)}${options.confirm ? '?confirm=true' : ''}`, options);
    } catch (error) {
      // The retry after a lost response finds no settings.
      if (!(error instanceof ApiError && error.code === 'not_found')) throw error;
    }
  }

  async remove(ns: string, options: RemovalOptions = {}): Promise<Erasure> {
    const started = objectOf<Erasure>((await this.send('POST', `/${encodedId(ns)}/removal`, options)).json);
    return options.wait && started.state !== 'done' ? this.removal(ns, options) : started;
  }

  async removal(ns: string, options: RemovalOptions = {}): Promise<Erasure> {
    return this.poll<Erasure>(`/${encodedId(ns)}/removal`, 'done', options);
  }

  private async poll<Status extends { readonly state: string }>(
    path: string,
    finalState: Status['state'],
    options: SettingsOptions | RemovalOptions,
  ): Promise<Status> {
    for (;;) {
      const status = objectOf<Status>((await this.send('GET', path, options)).json);
      if (!options.wait || status.state === finalState) return status;
      await wait(POLL_MS, options.signal);
    }
  }

  private send(method: string, path: string, options: CallOptions, body?: object): Promise<JsonAnswer> {
    const request = {
      method,
      path: `/admin/namespaces${path}`,
      headers: { ...callHeaders(options), ...(body && { 'content-type': 'application/json' }) },
      waitMs: method === 'GET' ? 0 : CHANGE_MS,
      ...(body && { body: stringifyJson(body) }),
    };
    return this.sender.send(request, { signal: options.signal });
  }
}
