import type { TaskGroup } from "../../objects/jobs/task-group.js";
import { runsContainers } from "../nodes.js";

/** Such a group is not confined, also in a namespace that forbids that network: a job can be older than the limit. */
export function isInHostNetwork(group: TaskGroup | undefined): boolean {
  const { Networks, Tasks = [] } = group ?? {};
  const [network] = Networks ?? [];
  const isGroupOnHost = network ? ["", "host"].includes(network.Mode ?? "") : undefined;
  return Tasks.some(
    ({ Driver, Config }) => Config?.["network_mode"] === "host" || (isGroupOnHost ?? !runsContainers(Driver)),
  );
}
