// The server's part of the package. The part for the page is browser.ts.
export { type ChatState, eraseChat, readChat } from './history.js';
export { type ChatAccess, type ChatAction, chatRoute, type ChatRouteOptions } from './route.js';
export { type AnswerOptions, runChat, type RunChatOptions } from './run-chat.js';
export type { ChatInput, ChatOutput } from './turns.js';
