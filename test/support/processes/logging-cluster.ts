// The cluster of a test file about `job logs`, and the commands that read from it. The node `old` is not started.
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { afterAll, afterEach, beforeAll, expect } from "@jest/globals";

import { until } from "../until.js";
import { Processes, steppe } from "./processes.js";
import { steppeAt } from "./shell-tasks.js";

const SERVERS = ["s1", "s2", "s3"];
export const NODES = ["a", "b"];

export let cluster: Processes;
const followers: ChildProcess[] = [];

beforeAll(async () => {
  cluster = await Processes.layOut(
    [
      ...SERVERS.map((name) => ({ name, region: "global", role: "server" as const })),
      ...[...NODES, "old"].map((name) => ({ name, region: "global", role: "client" as const })),
    ],
    // On a busy machine an agent may take longer to come back than its node is waited for.
    { server: { heartbeat_grace: "1h" } },
  );
  for (const name of [...SERVERS, ...NODES]) cluster.start(name);
  await cluster.waitForLeader("global");
  await cluster.waitForNodes("s1", NODES.length);
});

afterEach(async () => {
  const running = followers.splice(0).filter(({ exitCode }) => exitCode === null);
  await Promise.all(running.map((child) => (child.kill(), once(child, "close"))));
});

afterAll(() => cluster.dispose());

/** A job whose groups each run the script on one node. */
export function shellJob(id: string, script: string, counts: Record<string, number>, settings = ""): string {
  const file = join(cluster.directory, `${id}.sh`);
  writeFileSync(file, script);
  const group = ([node, count]: [string, number]): string => `group "${node}" {
    count = ${count}
    constraint {
      attribute = "\${node.unique.name}"
      value     = "${node}"
    }
    restart { attempts = 0 }
    task "t" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["${file}", "first"]
      }
      logs { max_file_size = 1 }
      resources {
        cpu    = 20
        memory = 16
      }
    }
  }`;
  return `job "${id}" {\n${settings}\n${Object.entries(counts).map(group).join("\n")}\n}`;
}

export const parse = (text: string) =>
  text
    .split("\n")
    .slice(0, -1)
    .map((line) => JSON.parse(line));

export async function jobLogsOnce(...words: string[]) {
  const { stdout, stderr, code = 0 } = await steppeAt(cluster, "s1", "job", "logs", ...words).catch((error) => error);
  return { stdout, stderr, code };
}

/** On a busy machine a node can miss its three seconds. The command then exits with 2, and is repeated. */
export const jobLogs = (...words: string[]) =>
  until(async () => {
    const result = await jobLogsOnce(...words);
    return result.code !== 2 && result;
  }, "all nodes to answer");

/** Runs `job logs -json` against one agent, without a limit on its output. */
export function startReading(agent: string, ...words: string[]) {
  const env = { ...process.env, NOMAD_ADDR: `http://${cluster.agent(agent).http}` };
  const child = spawn(process.execPath, [steppe, "job", "logs", "-json", ...words], { env });
  followers.push(child);
  const reader = { lines: [], stderr: "", closed: once(child, "close") };
  let rest = "";
  child.stdout.setEncoding("utf8").on("data", (chunk: string) => {
    reader.lines.push(...parse(rest + chunk));
    rest = (rest + chunk).slice((rest + chunk).lastIndexOf("\n") + 1);
  });
  child.stderr.on("data", (chunk) => (reader.stderr += String(chunk)));
  return reader;
}

export const allocationsOf = (id: string) => cluster.json("b", `/v1/job/${id}/allocations`);
export const logsOf = ({ NodeName, ID }) => join(cluster.agent(NodeName).dataDir, "alloc", ID, "alloc/logs");

/** What a task has written, from its files. */
export function written(allocation, type: string): string {
  const file = (index: number): string => join(logsOf(allocation), `t.${type}.${index}`);
  let text = "";
  for (let index = 0; existsSync(file(index)); index++) text += readFileSync(file(index), "utf8");
  return text;
}

export const lineCount = (allocation, type = "stderr"): number => written(allocation, type).split("\n").length - 1;
export const timesOf = (lines): string[] => lines.map(({ Time }) => Time);
export const expectInOrder = (lines): void => expect(timesOf(lines)).toEqual(timesOf(lines).sort());

export async function untilRunning(id: string, version: number, count: number) {
  return await until(async () => {
    const all = await allocationsOf(id);
    const running = all.filter(({ ClientStatus, JobVersion }) => ClientStatus === "running" && JobVersion === version);
    return running.length === count && running.every((one) => lineCount(one) > 0) && running;
  }, `${count} allocations of version ${version} of ${id}`);
}

/** Each line has its number and the task's own time. The first ones are long enough to fill a file. */
export const NUMBERED = `pad=$(printf '%8000s' x); i=0
while :; do
  i=$((i + 1)); now=$(date +%s%3N)
  echo "out $i $now $pad"; echo "err $i $now" >&2
  if [ $i -ge 140 ] || [ $1 = second ]; then pad=; sleep 0.2; fi
done`;
