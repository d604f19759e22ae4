// Goal: a page with AgentStateTransport shows every change of the chat. Method: change the chat from other pages
// and as an operator, and cut the pages off from the route.
import { applications, until } from './application.js';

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

  it('reports a refusal', async () => {
    const app = start({ authorize: () => false });
    expect(await new Promise((resolve) => app.followingPage(resolve))).toMatchObject({ statusCode: 403 });
  });
});
