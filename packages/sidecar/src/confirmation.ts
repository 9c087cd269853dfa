// Two sidecars agree on this protocol by ALPN. The destination then sends one byte before any of the application's, and
// the caller sends nothing before it has that byte, so it can still try another instance. Connecting to the application
// before the handshake would need no protocol, but would let anyone without a certificate use up its connections.

export const CONFIRMING_PROTOCOL = "steppe-sidecar/1";

/** The destination's first byte. */
export const Confirmation = { connected: 0, denied: 1, applicationDown: 2 } as const;
