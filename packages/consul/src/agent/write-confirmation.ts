import type { Logger } from "@steppe/shared";
import { isJobService, meshDestinationOf } from "@steppe/structs";

import type { Permissions } from "../access/permissions.js";
import { permissionsFrom, type TokenLookup } from "../access/token-lookup.js";
import type { LocalAgent } from "./local-agent.js";
import type { Registration } from "./unconfirmed-writes.js";

/** Asks the leader about the tokens of the unconfirmed writes, and undoes what they may no longer do. */
export async function confirmWrites(agent: LocalAgent, tokens: TokenLookup, logger: Logger): Promise<void> {
  const permissions = new Map<string, Permissions | undefined>();
  // Further writes can arrive during a lookup.
  for (;;) {
    const unasked = agent.unconfirmed.all.find(({ token }) => !permissions.has(token));
    if (!unasked) break;
    permissions.set(unasked.token, permissionsFrom(await tokens.confirm(unasked.token)));
  }
  const undone = agent.settle((token, versions) => {
    const own = permissions.get(token);
    return own !== undefined && versions.every((version) => canWrite(own, version));
  });
  for (const { kind, id } of undone)
    logger.warn(`consul: a change of ${kind} ${JSON.stringify(id)} is undone, because its token no longer permits it`);
}

function canWrite(permissions: Permissions, version: Registration): boolean {
  if ("row" in version) {
    const { Node, ServiceID, ServiceName } = version.row;
    return ServiceID === ""
      ? permissions.allows("node", "write", Node)
      : permissions.allows("service", "write", ServiceName);
  }
  const { ServiceID, ServiceName } = version.service;
  if (isJobService(ServiceID) && !permissions.allowsPrefix("service", "write", "")) return false;
  const names = [ServiceName, meshDestinationOf(version.service) ?? ServiceName];
  return names.every((name) => permissions.allows("service", "write", name));
}
