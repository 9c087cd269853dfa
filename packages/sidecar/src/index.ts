export { forwardQuery, NO_ERROR, parseQuery, REFUSED, responseTo, SERVER_FAILURE } from "./dns-queries.js";
export {
  type Address,
  AGENT_SOCKET,
  type DnsMessage,
  type ExposedPath,
  readMessages,
  sendMessage,
  type SidecarReport,
  type SidecarSettings,
  type SidecarUpdate,
  type Split,
  type UpstreamListener,
} from "./messages.js";
export { closeInheritedFiles, disableDebugger, HEARTBEAT_MS, takeOverSocket } from "./detached-process.js";
