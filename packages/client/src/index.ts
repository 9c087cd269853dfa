export { type Client, type ClientOptions, type ClientStats, createClient } from "./client.js";
export type { ClientConfig } from "./config/config.js";
export type { LogStream } from "./directory/log-files.js";
export { type NodeRequest, type NodeResponse, UPGRADED } from "./http/message.js";
export { NodeApi } from "./http/node-api.js";
export { CLIENT } from "./config/settings.js";
