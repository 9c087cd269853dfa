import {
  activeRootOf,
  issueCertificate,
  machineAuthorityOf,
  machineErrors,
  regionServers,
  requireManagedTls,
  trustedRoots,
} from "@steppe/access";
import { splitAddress, withPort } from "@steppe/api";
import { rotateMachineAuthority } from "@steppe/leader";
import type { ServerContext } from "@steppe/server-context";
import { CertificateRequestSchema, type ClusterAuthority, decode, type MachineAuthority } from "@steppe/structs";

import type { Handlers } from "../nomad-context.js";
import { errors } from "./errors.js";

export const machineAuthorityHandlers = {
  getClusterAuthority: (context) => ({ data: describeAuthority(context) }),

  rotateClusterAuthority: async (context) => {
    await rotateMachineAuthority(context);
    return { data: describeAuthority(context), index: context.state.index };
  },

  getClusterRoot: (context, { params }) => {
    const root = storedAuthority(context).Roots.find(({ ID }) => ID === params.id);
    if (root === undefined) throw errors.rootNotFound();
    return { data: { Region: context.config.region, Certificate: root.Certificate } };
  },

  renewCertificate: async (context, { body, source }) => ({
    data: await issueCertificate(context, decode(CertificateRequestSchema, body ?? {}), source),
  }),
} satisfies Partial<Handlers>;

function storedAuthority(context: ServerContext): MachineAuthority {
  requireManagedTls(context);
  const authority = machineAuthorityOf(context.state);
  if (authority === undefined) throw machineErrors.noAuthority();
  return authority;
}

function describeAuthority(context: ServerContext): ClusterAuthority {
  const authority = storedAuthority(context);
  const { dnsName } = requireManagedTls(context);
  return {
    Region: context.config.region,
    Servers: regionServers(context).map((member) => member.httpAddress),
    ...(dnsName && { NamedAddress: withPort(dnsName, splitAddress(context.members.self().httpAddress).port) }),
    ActiveRootID: activeRootOf(authority).ID,
    RootCertificates: trustedRoots(authority, context.clock.nowMs()),
  };
}
