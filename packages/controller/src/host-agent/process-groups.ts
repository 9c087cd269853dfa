import { readdir, readFile } from "node:fs/promises";

/** Marks every process that an agent starts. The value is the agent's PID and its launch directory. */
export const OWNER_VARIABLE = "STEPPE_HOST_AGENT";

export const ownerOf = (directory: string): string => `${process.pid}:${directory}`;

/** The process group of one launch. */
export interface ProcessGroup {
  readonly id: number;
  /** The PID of the agent that started the group. Undefined if that agent has exited. */
  readonly agentID: number | undefined;
}

/** Lists the running process groups that any agent has started in a directory. Empty on a machine without `/proc`. */
export async function groupsIn(directory: string): Promise<readonly ProcessGroup[]> {
  const names = await readdir("/proc").catch(() => []);
  const groups = new Map<number, ProcessGroup>();
  for (const name of names.filter((each) => /^\d+$/.test(each))) {
    // The read fails if the process has just exited or belongs to another user.
    const environment = await readFile(`/proc/${name}/environ`, "utf8").catch(() => "");
    const owner = environment.split("\0").find((entry) => entry.startsWith(`${OWNER_VARIABLE}=`));
    const [, agent, launchDirectory] = /=(\d+):(.*)$/s.exec(owner ?? "") ?? [];
    if (launchDirectory !== directory) continue;
    const stat = await readFile(`/proc/${name}/stat`, "utf8").catch(() => "");
    // The second field may hold spaces and parentheses.
    const [, parent, group] = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
    if (group === undefined) continue;
    // An orphan is reparented, so the agent is alive only if it is still the parent.
    const agentID = parent === agent ? Number(agent) : groups.get(Number(group))?.agentID;
    groups.set(Number(group), { id: Number(group), agentID });
  }
  return [...groups.values()];
}
