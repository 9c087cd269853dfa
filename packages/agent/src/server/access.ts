import { readFile, rm } from "node:fs/promises";
import { join } from "node:path";

import { type AccessControl, openAccess } from "@steppe/pipeline";
import { decodeText } from "@steppe/shared/text";
import { type AclSettings, AclSystem, type AclSystemOptions, changedMeanings, machineErrors } from "@steppe/access";
import { requiredLogVersion } from "@steppe/peers";
import { type ServerContext } from "@steppe/server-context";

import type { AgentParts } from "../parts.js";

/** The ACL settings from the agent's configuration. */
export function aclSettings({ configuration, directory, logger }: AgentParts): AclSettings {
  const { acl, server } = configuration.settings;
  const resetFile = join(directory.subdirectory("server"), "acl-bootstrap-reset");
  return {
    enabled: acl.enabled,
    deniesAnonymous: acl.deny_anonymous,
    minExpirationMs: acl.token_min_expiration_ttl,
    maxExpirationMs: acl.token_max_expiration_ttl,
    authoritativeRegion: server.authoritative_region,
    takeBootstrapReset: async () => {
      // The port is open to the network before the leader has created the first token.
      if (configuration.tls?.managed === true) throw machineErrors.noBootstrap();
      const text = await readFile(resetFile)
        .then((bytes) => decodeText(bytes, resetFile))
        .catch((error: NodeJS.ErrnoException) => {
          if (error.code !== "ENOENT") logger.warn(`acl: ${resetFile} cannot be read: ${error.message}`);
          return "";
        });
      const index = Number(text.trim());
      if (text.trim() === "" || !Number.isSafeInteger(index)) return 0;
      // The file is valid for one attempt. If it stayed, any caller could create a management token later.
      await rm(resetFile, { force: true });
      return index;
    },
  };
}

/** The server's access control. With ACLs off, it allows everything. */
export function makeAccess(
  { configuration, clock }: AgentParts,
  parts: Omit<AclSystemOptions, "clock" | "region">,
): AccessControl {
  return configuration.settings.acl.enabled
    ? new AclSystem({ ...parts, clock, region: configuration.region })
    : openAccess;
}

/** The first log version of the releases that have today's meaning of policies. */
const CHANGED_POLICIES_LOG_VERSION = 8;

/** Names the policies that an upgrade changes. Every server does so at its starts, until all have been upgraded. */
export function warnOfChangedPolicies({ state, logger }: Pick<ServerContext, "state" | "logger">): void {
  if (requiredLogVersion(state) >= CHANGED_POLICIES_LOG_VERSION) return;
  for (const change of changedMeanings([...state.scan("aclPolicies")])) logger.warn(`acl: ${change}`);
}
