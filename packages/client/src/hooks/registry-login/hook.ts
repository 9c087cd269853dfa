import { errorMessage } from "@steppe/shared";
import type { RegistryLogin } from "@steppe/structs";

import { isOutage } from "../../servers/server-pool.js";
import * as events from "../../tasks/task-events.js";
import type { HookProvider, TaskContext } from "../hook.js";
import type { NodeContext } from "../node-context.js";

const TIMEOUT_MS = 5_000;

/** Lets a container's driver fetch the namespace's login for each pull. The node stores none. */
export function registryLoginHook(node: NodeContext): HookProvider {
  return {
    forTask: (context) =>
      context.driver?.imageStores && {
        name: "registry-login",
        registryLogin: (image) => fetchLogin(node, context, image),
      },
  };
}

/** Most pulls need no login, so they go on while the servers are away, or too old for the request. */
async function fetchLogin(
  { pool, node }: NodeContext,
  context: TaskContext,
  Image: string,
): Promise<RegistryLogin | undefined> {
  try {
    const { data } = await pool.request<{ Login: RegistryLogin | null }>({
      method: "PUT",
      path: `/v1/node/${node().ID}/registry-login`,
      body: { AllocID: context.allocation.ID, Image },
      timeoutMs: TIMEOUT_MS,
      signal: context.signal,
    });
    return data.Login ?? undefined;
  } catch (error) {
    if (isOutage(error)) context.emit(events.driverMessage(`Pulling without a stored login: ${errorMessage(error)}`));
    return undefined;
  }
}
