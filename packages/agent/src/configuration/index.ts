export { renderAddressExpression } from "./address-templates.js";
export { advertisableAddresses } from "./default-address.js";
export { type InterfaceAddress, isPrivateAddress, machineAddresses } from "./interface-addresses.js";
export {
  configurationFiles,
  loadConfiguration,
  mergeConfiguration,
  parseConfiguration,
  validateConfiguration,
} from "./load.js";
export {
  type ApiListener,
  type ClientConfiguration,
  type Configuration,
  EVERY_ADDRESS,
  resolveConfiguration,
  type ServerConfiguration,
} from "./resolve.js";
export { type ConfigurationFile, SETTINGS, type Settings } from "./settings.js";
export { exposureWarning } from "./exposure-warning.js";
export { loneServerWarning } from "./server-sources.js";
export { awaitingRestart, configurationWarnings } from "./warnings.js";
