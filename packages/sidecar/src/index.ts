export {
  type Address,
  AGENT_SOCKET,
  type ExposedPath,
  type IntentionRule,
  readMessages,
  sendMessage,
  type SidecarReport,
  type SidecarSettings,
  type SidecarUpdate,
  type UpstreamListener,
} from "./messages.js";
