import { defineErrors } from "@steppe/shared";

/** Errors of requests between servers. The HTTP pipeline distinguishes them by their codes. */
export const rpcErrors = defineErrors({
  /** The request never left this server: it may be sent again. */
  notSent: { message: "No connection to server {peer} at {address}: {reason}" },
  /** The request was sent but no response arrived: it may have been executed. */
  unknownOutcome: {
    message: "The connection to server {peer} at {address} was lost before it answered: the request may have been done",
  },
  canceled: { message: "The request was canceled by its sender", status: 499 },
  remoteFailed: { message: "Server {peer} failed to answer: {reason}" },
  streamLost: { message: "The answer of server {peer} ended early" },
  snapshotFailed: { message: "The snapshot for server {peer} was not taken: {reason}" },
  portInUse: {
    message:
      "Cannot listen on {host}:{port} for {purpose}: the port is in use. Stop the program that holds it, or set {setting}",
  },
  listenFailed: { message: "Cannot listen on {host}:{port} for {purpose}: {reason}" },
});
