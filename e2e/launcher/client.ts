/** Sends requests for one namespace over plain HTTP, without an SDK. */
export interface StoredObject {
  readonly id: string;
  readonly ns: string;
  readonly type: string;
  readonly body: unknown;
  readonly tags: Readonly<Record<string, string>>;
  readonly commit: string;
  readonly commit_seq: number;
  readonly created_seq: number;
  readonly created_at: string;
  readonly ts: string;
}

export interface ClientResponse<Body = StoredObject> {
  readonly status: number;
  readonly headers: Headers;
  readonly body: Body;
}

export class Client {
  private readonly base: string;

  constructor(
    url: string,
    readonly ns: string,
    private readonly token?: string,
  ) {
    this.base = `${url}/v1/${encodeURIComponent(ns)}`;
  }

  put(id: string, object: object, headers: Record<string, string> = {}): Promise<ClientResponse> {
    return this.send('PUT', `/objects/${encodeURIComponent(id)}`, object, headers);
  }

  get(id: string, search = ''): Promise<ClientResponse> {
    return this.send('GET', `/objects/${encodeURIComponent(id)}${search}`);
  }

  list(search = ''): Promise<ClientResponse<readonly StoredObject[]>> {
    return this.send('GET', `/objects${search}`);
  }

  /** Returns the bodies of the first 1,000 objects, by id. */
  async bodies(): Promise<Record<string, unknown>> {
    const { body } = await this.list('?limit=1000');
    return Object.fromEntries(body.map((object) => [object.id, object.body]));
  }

  remove(id: string): Promise<ClientResponse<undefined>> {
    return this.send('DELETE', `/objects/${encodeURIComponent(id)}`);
  }

  get authorization(): Record<string, string> {
    return this.token === undefined ? {} : { authorization: `Bearer ${this.token}` };
  }

  watchUrl(search = ''): string {
    return `${this.base}/watch${search}`;
  }

  private async send<Body>(
    method: string,
    path: string,
    object?: object,
    headers: Record<string, string> = {},
  ): Promise<ClientResponse<Body>> {
    const response = await fetch(`${this.base}${path}`, {
      method,
      headers: {
        ...(object && { 'content-type': 'application/json' }),
        ...this.authorization,
        ...headers,
      },
      ...(object && { body: JSON.stringify(object) }),
    });
    const text = await response.text();
    return {
      status: response.status,
      headers: response.headers,
      body: (text === '' ? undefined : JSON.parse(text)) as Body,
    };
  }
}
