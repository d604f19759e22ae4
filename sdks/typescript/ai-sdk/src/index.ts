// The server's part of the package. The part for the page is browser.ts.
export { type ChatState, eraseChat, labelChat, readChat } from './history.js';
export type { AnswerOptions, ChatAgent, RunChatOptions } from './round.js';
export { type ChatAccess, type ChatAction, chatRoute, type ChatRouteOptions } from './route.js';
export { runChat } from './run-chat.js';
export type { ChatInput, ChatList, ChatOutput } from './turns.js';
