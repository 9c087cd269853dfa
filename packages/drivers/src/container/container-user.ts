import { stat } from "node:fs/promises";
import type { TaskOwner } from "@steppe/linux";

import { type Engine, engineStatus } from "../engine/engine.js";
import { inspectContainer } from "./containers.js";

const TABLE_BYTES_MAX = 1024 * 1024;

/**
 * The IDs on this machine with which a created container will run: those of the job's `user`, or else of the image's.
 * Undefined for root, and if the engine is remote or maps users to other IDs.
 */
export async function containerUser(engine: Engine, id: string): Promise<TaskOwner | undefined> {
  const { endpoint } = engine;
  if (!endpoint.startsWith("unix://") || (await stat(endpoint.slice("unix://".length))).uid !== 0) return undefined;
  const found = await inspectContainer(engine, id);
  const [user = "", group = ""] = (found?.Config.User ?? "").split(":");
  if (user === "" || !["", "host"].includes(found?.HostConfig?.UsernsMode ?? "")) return undefined;
  const isId = (text: string): boolean => /^\d{1,9}$/.test(text);
  const lookUp = async (file: string, name: string): Promise<string[] | undefined> =>
    (await readTable(engine, id, file)).find((row) => row[isId(name) ? 2 : 0] === name);
  const [, , uid = user, primary = "0"] = (await lookUp("/etc/passwd", user)) ?? [];
  const gid = group === "" ? primary : ((await lookUp("/etc/group", group))?.[2] ?? group);
  return isId(uid) && isId(gid) ? { uid: Number(uid), gid: Number(gid) } : undefined;
}

/** The rows of a container's passwd(5) or group(5). Empty if it has no such file. */
async function readTable(engine: Engine, id: string, file: string): Promise<string[][]> {
  const { entries } = await import("tar");
  let text = "";
  try {
    for await (const entry of entries(await engine.stream({ path: `/containers/${id}/archive?path=${file}` })))
      if (`/etc/${entry.path}` === file && entry.size <= TABLE_BYTES_MAX) text = await entry.text();
  } catch (error) {
    if (engineStatus(error) !== 404) throw error;
  }
  return text.split("\n").map((line) => line.split(":"));
}
