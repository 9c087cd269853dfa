export type { Client, ClientOptions, ClientStats } from "./client-interface.js";
export { createClient } from "./client.js";
export type { ClientConfig } from "./config/config.js";
export { CONSUL, type ConsulSettings } from "./config/consul-settings.js";
export type { LogStream } from "./directory/log-files.js";
export { type NodeRequest, type NodeResponse, UPGRADED } from "./http/message.js";
export { ALLOCATION_ENDPOINTS, matchNodePath, NODE_ENDPOINTS } from "./http/node-endpoints.js";
export { CLIENT } from "./config/settings.js";
export { VAULT_SETTINGS } from "./config/vault-settings.js";
