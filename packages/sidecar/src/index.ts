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
