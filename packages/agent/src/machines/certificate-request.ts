import { hostname } from "node:os";

import { isHostOrAddress, signCertificateRequest } from "@steppe/access";
import { splitAddress } from "@steppe/api";
import type { CertificateRequest } from "@steppe/structs";

import { advertisableAddresses, type Configuration } from "../configuration/index.js";
import type { MachineIdentity } from "./machine-files.js";

const INTERFACE_ADDRESSES_MAX = 16;

/** Requests a certificate for all names and addresses of this machine. The server decides which of them it grants. */
export function certificateRequest(
  { id, key }: MachineIdentity,
  { advertise, settings }: Configuration,
): CertificateRequest {
  const own = advertisableAddresses({ allowsIPv6: true, ownBridge: settings.client.bridge_network_name });
  const addresses = own.slice(0, INTERFACE_ADDRESSES_MAX).map(({ address }) => address);
  const names = [splitAddress(advertise.http).host, hostname(), ...addresses, ...settings.tls.additional_names];
  if (settings.tls.dns_name) names.push(settings.tls.dns_name);
  return signCertificateRequest(key, id, [...new Set(names)].filter(isHostOrAddress));
}
