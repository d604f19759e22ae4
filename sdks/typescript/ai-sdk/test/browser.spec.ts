// Goal: a page with AgentStateTransport shows every change of the chat. Method: change the chat from other pages
// and as an operator, and cut the pages off from the route.
import { isToolUIPart, lastAssistantMessageIsCompleteWithToolCalls, isStepCount, tool } from 'ai';
import { z } from 'zod';
import { AgentStateTransport } from '@agentstate/ai-sdk/browser';
import { API, applications, client, linesOf, Page, until } from './application.js';

const start = applications();

describe('a following page', () => {
  it('shows the messages, answers and edits of another page', async () => {
    const app = start();
    app.worker();
    const [first, second] = [app.followingPage(), app.followingPage()];
    await first.sendMessage({ text: 'One' });
    await second.shows('user: One', 'assistant: One');
    void first.sendMessage({ text: 'Two ... three' });
    for (const page of [first, second])
      await page.shows('user: One', 'assistant: One', 'user: Two ... three', 'assistant: Two');
    await second.sendMessage({ text: 'Four', messageId: second.messages[0]?.id });
    for (const page of [first, second]) await page.shows('user: Four', 'assistant: Four');
  });

  it('continues an answer and sends a message after an outage of the web server', async () => {
    const app = start();
    app.worker();
    const page = app.followingPage();
    void page.sendMessage({ text: 'One ... two' });
    await page.shows('user: One ... two', 'assistant: One');
    app.web.abort(new TypeError('Failed to fetch'));
    await until(() => expect(page.status).toBe('error'));
    void page.sendMessage({ text: 'Three' });
    app.open();
    await app.stores('user: One ... two', 'assistant: One two');
    app.web = new AbortController();
    await page.shows('user: One ... two', 'assistant: One two', 'user: Three', 'assistant: Three');
    await until(() => expect([page.status, page.error]).toEqual(['ready', undefined]));
  });

  it.each(['the user', 'an operator'])(
    'continues after %s has approved, with a queued message',
    async (author) => {
      const app = start();
      app.worker();
      const page = app.followingPage();
      const text = 'One ... @refund | Two';
      void page.sendMessage({ text });
      await page.shows(`user: ${text}`, 'assistant: One');
      await page.sendMessage({ text: 'Three' });
      app.open();
      await page.shows(
        `user: ${text}`,
        'assistant: One [refund approval-requested]',
        'user: Three',
        'assistant:',
      );
      await page.sendMessage({ text: 'Four' });
      const id = page.approvalIds[0] as string;
      if (author === 'the user') await page.addToolApprovalResponse({ id, approved: true });
      else await app.runs.answer((await app.runs.list())[0]?.id as string, id, true);
      const answered = ['assistant: One [refund output-available] Two', 'user: Three', 'assistant: Three'];
      await page.shows(`user: ${text}`, ...answered, 'user: Four', 'assistant: Four');
      expect(app.modelCalls).toHaveLength(4);
    },
  );

  it('approves while the response is still open, and does not edit the queued message', async () => {
    const app = start();
    app.worker();
    const page = app.followingPage();
    const text = 'One @refund @slow | Two';
    void page.sendMessage({ text });
    await until(() => expect(page.approvalIds).toHaveLength(1));
    await page.addToolApprovalResponse({ id: page.approvalIds[0] as string, approved: true });
    await page.sendMessage({ text: 'Three' });
    app.open();
    const answer = 'assistant: One [refund output-available] [slow output-available] Two';
    await page.shows(`user: ${text}`, answer, 'user: Three', 'assistant: Three');
  });

  it('can approve after it has sent a message before the chat was loaded', async () => {
    const app = start();
    app.worker();
    await app.page().sendMessage({ text: 'One @refund | Two' });
    const page = app.followingPage();
    void page.sendMessage({ text: 'Three' });
    await until(() => expect(page.approvalIds).toHaveLength(1));
    await page.addToolApprovalResponse({ id: page.approvalIds[0] as string, approved: true });
    const answer = 'assistant: One [refund output-available] Two';
    await page.shows('user: One @refund | Two', answer, 'user: Three', 'assistant: Three');
  });

  it('shows the error of a failed answer after a reload, until another page has retried it', async () => {
    const app = start();
    app.worker();
    const sender = app.page();
    await sender.sendMessage({ text: 'One !' });
    const page = app.followingPage();
    await until(() => expect(page.error?.message).toBe('The answer has failed. Try again.'));
    await page.shows('user: One !', 'assistant: One');
    app.isRepaired = true;
    await sender.regenerate();
    await until(() => expect([page.status, page.error]).toEqual(['ready', undefined]));
  });

  it.each([
    ['send', ['user: Two', 'assistant: Two', 'user: Three', 'assistant: Three']],
    ['edit', ['user: Three', 'assistant: Three']],
    ['approve', ['user: @refund | Two', 'assistant: [refund output-available] Two']],
  ])('repeats a refused request to %s when the user retries', async (refused, lines) => {
    let isRefusing = false;
    const app = start({ authorize: ({ action }) => action === 'read' || !isRefusing });
    app.worker();
    const page = app.followingPage();
    await page.sendMessage({ text: '@look | One' });
    await page.sendMessage({ text: refused === 'approve' ? '@refund | Two' : 'Two' });
    isRefusing = true;
    if (refused === 'approve')
      await page.addToolApprovalResponse({ id: page.approvalIds[0] as string, approved: true });
    else
      await page.sendMessage({
        text: 'Three',
        messageId: refused === 'edit' ? page.messages[2]?.id : undefined,
      });
    await until(() => expect(page.error).toMatchObject({ statusCode: 403 }));
    const shown = page.messages;
    await until(() => expect(page.messages).not.toBe(shown));
    isRefusing = false;
    await page.regenerate();
    const all = ['user: @look | One', 'assistant: [look output-available] One', ...lines];
    await Promise.all([page.shows(...all), app.stores(...all)]);
    expect(app.modelCalls.filter((script) => script === 'Two')).toHaveLength(1);
  });

  it.each(['is running', 'has ended'])(
    'resumes an answer that %s, if the user retries during an outage',
    async (state) => {
      const app = start();
      app.worker();
      const page = app.followingPage();
      const question = 'user: @look | One ... two';
      void page.sendMessage({ text: '@look | One ... two' });
      await page.shows(question, 'assistant: [look output-available] One');
      app.web.abort(new TypeError('Failed to fetch'));
      await until(() => expect(page.status).toBe('error'));
      const retried = page.regenerate();
      const lines = [question, 'assistant: [look output-available] One two'];
      if (state === 'has ended') {
        app.open();
        await app.stores(...lines);
      }
      app.web = new AbortController();
      await until(() => expect(linesOf(page.messages)[1]).toContain('One'));
      app.open();
      await Promise.all([retried, page.shows(...lines)]);
      expect(app.toolCalls).toEqual(['look']);
    },
  );

  it.each(['edit', 'regenerate'])(
    'starts one answer if the response to a request to %s is lost',
    async (action) => {
      const app = start();
      app.worker();
      let isLosing = false;
      const fetch: typeof app.fetch = async (url, init) => {
        const response = await app.fetch(url, init);
        if (!isLosing || init?.method !== 'POST') return response;
        isLosing = false;
        await response.text();
        throw new TypeError('Failed to fetch');
      };
      const page = app.page({ transport: new AgentStateTransport({ api: API, fetch }) });
      const text = '@look | One';
      await page.sendMessage({ text });
      isLosing = true;
      await (action === 'edit'
        ? page.sendMessage({ text, messageId: page.messages[0]?.id })
        : page.regenerate());
      expect([linesOf(page.messages)[1], app.toolCalls.length]).toEqual([
        'assistant: [look output-available] One',
        2,
      ]);
    },
  );

  it.each([undefined, 'approved'] as const)(
    'can approve in a retry that also repeats a call (%s)',
    async (approval) => {
      const app = start();
      const slow = tool({
        inputSchema: z.object({ order: z.number() }),
        execute: () => new Promise(() => undefined),
      });
      const shutDown = app.worker({
        tools: { ...app.answer().tools, slow },
        toolApproval: { refund: 'user-approval', slow: approval },
        timeout: { totalMs: 2_000 },
      });
      const page = app.followingPage();
      await page.sendMessage({ text: '@slow @refund | Two' });
      await shutDown();
      app.worker();
      app.open();
      await page.regenerate();
      const shown = page.messages;
      await until(() => expect(page.messages).not.toBe(shown));
      await page.addToolApprovalResponse({ id: page.approvalIds[0] as string, approved: true });
      await page.shows(
        'user: @slow @refund | Two',
        'assistant: [slow output-available] [refund output-available] Two',
      );
    },
  );

  it('shows the deletion of a chat whose runs are gone', async () => {
    const app = start();
    app.worker();
    await app.page().sendMessage({ text: 'One' });
    await client.namespace(app.namespace).deleteMatching({ prefix: 'runs/', tags: { thread: 'chat' } });
    const page = app.followingPage();
    await page.shows('user: One', 'assistant: One');
    await app.fetch(`${API}/chat`, { method: 'DELETE' });
    await page.shows();
  });

  it('loads only the turns that have changed, and leaves no connection open for the next request', async () => {
    const app = start();
    app.worker();
    const sender = app.page();
    for (const text of ['First', 'Second']) await sender.sendMessage({ text });
    const [bodies, connections] = [[] as string[], new Set<string | null>()];
    const fetch: typeof app.fetch = async (url, init) => {
      const response = await app.fetch(url, init);
      if ((url as string).includes('after=')) connections.add(response.headers.get('connection'));
      if (!(url as string).endsWith('/stream')) bodies.push(await response.clone().text());
      return response;
    };
    const transport = new AgentStateTransport({ api: API, fetch });
    const page = new Page({ transport });
    onTestFinished(transport.follow(page));
    await page.shows(...linesOf(sender.messages));
    await sender.sendMessage({ text: 'Third' });
    await page.shows(...linesOf(sender.messages));
    await sender.sendMessage({ text: 'Edited', messageId: sender.messages[2]?.id });
    await page.shows('user: First', 'assistant: First', 'user: Edited', 'assistant: Edited');
    expect([bodies.filter((body) => body.includes('First')).length, [...connections]]).toEqual([
      1,
      ['close'],
    ]);
  });

  it('reports a refusal', async () => {
    const app = start({ authorize: () => false });
    expect(await new Promise((resolve) => app.followingPage(resolve))).toMatchObject({ statusCode: 403 });
  });
});

describe('a tool of the browser', () => {
  const answering = (page: () => Page, output: string) => ({
    onToolCall({
      toolCall: { toolName: tool, toolCallId },
    }: {
      toolCall: { toolName: string; toolCallId: string };
    }) {
      if (tool === 'locate') void page().addToolOutput({ tool, toolCallId, output });
    },
  });

  it('is called by a page that opens later, also together with an approval and before a queued message', async () => {
    const app = start();
    app.worker();
    const text = '@locate @look @refund | Two';
    await app.page().sendMessage({ text });
    await (
      await app.post({ messages: [{ id: 'm', role: 'user', parts: [{ type: 'text', text: 'Three' }] }] })
    ).body?.cancel();
    expect((await app.read()).status).toBe('waiting');
    const page: Page = app.followingPage(
      undefined,
      answering(() => page, 'Oslo'),
    );
    const asking = 'assistant: [locate output-available] [look output-available] [refund approval-requested]';
    await until(() => expect([linesOf(page.messages)[1], page.status]).toEqual([asking, 'ready']));
    await page.addToolApprovalResponse({ id: page.approvalIds[0] as string, approved: true });
    const answer = `${asking.replace('approval-requested', 'output-available')} Two`;
    await page.shows(`user: ${text}`, answer, 'user: Three', 'assistant: Three');
    expect(JSON.stringify(app.prompts[1])).toContain('Oslo');
  });

  it.each(['the user', 'an operator'])('keeps its result while %s decides on an approval', async (author) => {
    const app = start({ authorize: ({ action }) => action !== 'approve' || author === 'the user' });
    app.worker();
    const page: Page = app.followingPage(
      undefined,
      answering(() => page, 'Oslo'),
    );
    await page.sendMessage({ text: '@locate @refund | Two' });
    const shown = page.messages;
    await until(() => expect(page.messages).not.toBe(shown));
    const id = page.approvalIds[0] as string;
    if (author === 'the user') await page.addToolApprovalResponse({ id, approved: true });
    else await app.runs.answer((await app.runs.list())[0]?.id as string, id, true);
    await page.shows(
      'user: @locate @refund | Two',
      'assistant: [locate output-available] [refund output-available] Two',
    );
  });

  it('can have results that exceed a request together', async () => {
    const app = start();
    app.worker();
    const page: Page = app.followingPage(
      undefined,
      answering(() => page, 'a '.repeat(300_000)),
    );
    await page.sendMessage({ text: '@locate @locate | Two' });
    await app.stores(
      'user: @locate @locate | Two',
      'assistant: [locate output-available] [locate output-available] Two',
    );
  });

  it('works with the transport of the AI SDK, which also sends an answer that has ended with a tool', async () => {
    const app = start();
    app.worker({ stopWhen: isStepCount(1) });
    const sendAutomaticallyWhen = lastAssistantMessageIsCompleteWithToolCalls;
    const page: Page = app.page({ sendAutomaticallyWhen, ...answering(() => page, 'Oslo') });
    await page.sendMessage({ text: '@locate | @look | Never' });
    await page.shows(
      'user: @locate | @look | Never',
      'assistant: [locate output-available] [look output-available]',
    );
    expect([page.error, app.modelCalls.length]).toEqual([undefined, 2]);
  });

  it('can be answered only if it was called, and once', async () => {
    const app = start();
    app.worker();
    const page = app.page();
    await page.sendMessage({ text: '@locate @look | Two' });
    const answer = async (toolCallId: string, output: string): Promise<number> => {
      const parts = [{ type: 'tool-locate', toolCallId, state: 'output-available', output }];
      const response = await app.post({ messages: [{ id: page.lastMessage?.id, role: 'assistant', parts }] });
      await response.text();
      return response.status;
    };
    expect([await answer('invented', 'Forged'), await answer('call-1', 'Forged')]).toEqual([409, 409]);
    expect([await answer('call-0', 'Oslo'), await answer('call-0', 'Forged')]).toEqual([200, 200]);
    const outputs = (await app.read()).messages[1]?.parts.filter(isToolUIPart).map(({ output }) => output);
    expect([outputs, app.modelCalls.length]).toEqual([['Oslo', 'look is done'], 2]);
  });
});
