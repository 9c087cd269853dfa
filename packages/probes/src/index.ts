export { probeGrpc } from "./grpc-probe.js";
export { probeHttp } from "./http-probe.js";
export { type Http2Probe, probeHttp2 } from "./http2-probe.js";
export { type ProbeFinding, unreachable } from "./finding.js";
export { probeMachine } from "./machine-probe.js";
export { probeTcp } from "./tcp-probe.js";
export type { TlsProbe } from "./tls.js";
export { probeUdp } from "./udp-probe.js";
