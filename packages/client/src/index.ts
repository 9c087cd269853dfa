export { type Client, type ClientOptions, type ClientStats, createClient } from "./client.js";
export type { ClientConfig } from "./config.js";
export { DRIVER_FIELDS } from "./drivers/driver-fields.js";
export { unreadDriverSettings } from "./drivers/unread-settings.js";
export type { Logger } from "./logger.js";
export type { LogStream } from "./tasks/log-files.js";
export { type NodeRequest, type NodeResponse, UPGRADED } from "./http/message.js";
export { NodeApi } from "./http/node-api.js";
export { CLIENT } from "./settings.js";
