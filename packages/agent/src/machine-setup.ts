// What `steppe cluster init` and `steppe cluster join` need of the agent, without loading a server or a node agent.
export { joinTokenID, publicKeyText, rootIdOf, signCertificateRequest, successorName } from "@steppe/access";
export { probeMachine } from "@steppe/probes";
export { LOG_VERSION } from "@steppe/state";

export { sourceAddressFor } from "./advertised-address.js";
export { certificateRequest } from "./machines/certificate-request.js";
export { MachineFiles } from "./machines/machine-files.js";
export { MachineReset } from "./machines/machine-reset.js";
