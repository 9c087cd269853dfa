// Tags: guard
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterAll, beforeAll, describe, expect, test } from "@jest/globals";
import { type Cluster, createCluster } from "@steppe/testing";

import { commands } from "../src/table.js";
import { areas } from "./transcript-areas.js";
import { Transcript, wordsOf } from "./transcript.js";

/**
 * What every command shows against a real cluster, at 80 and at 160 columns, compared with the committed transcripts. After an intended
 * change: STEPPE_UPDATE_TRANSCRIPTS=1, then look at the difference.
 */
let cluster: Cluster;
const directory = mkdtempSync(join(tmpdir(), "steppe-transcripts-"));
const environment = { ...process.env };
const started = process.cwd();
const called = new Set<string>();

beforeAll(async () => {
  cluster = await createCluster({
    servers: 1,
    nodes: 1,
    acl: true,
    configuration: {
      server: { encrypt: Buffer.alloc(32, 1).toString("base64") },
      client: { cpu_total_compute: 4000, memory_total_mb: 8192, disk_total_mb: 50_000 },
    },
  });
  // The cluster is ahead of the command: everything in it is "0s ago", however slow the machine is.
  await cluster.clock.advance("1h");
  process.chdir(directory);
  Object.assign(process.env, { NOMAD_ADDR: cluster.address, NOMAD_TOKEN: cluster.token, NO_COLOR: "1" });
});

afterAll(async () => {
  process.chdir(started);
  process.env = environment;
  rmSync(directory, { recursive: true, force: true });
  await cluster?.stop();
});

/** Each area begins without jobs, so that none depends on another. */
async function clean(transcript: Transcript): Promise<void> {
  for (const id of (await transcript.quietly("job status -t '{{range .}}{{.Summary.JobID}} {{end}}'"))
    .split(" ")
    .filter(Boolean))
    await transcript.quietly(`job stop -purge -detach ${id}`);
  await cluster.until(async () => {
    const { data } = await cluster.api.get<{ ClientStatus: string }[]>("/v1/allocations");
    return data.every((one) => one.ClientStatus === "complete" || one.ClientStatus === "failed");
  });
}

describe("what commands show", () => {
  test.each(Object.keys(areas))("%s", async (name) => {
    const addresses = [...cluster.servers, ...cluster.nodes].flatMap((agent) => [agent.address, agent.rpcAddress]);
    const ports = addresses.map((address) => address.split(":").at(-1) ?? "").filter((port) => port !== "undefined");
    const transcript = new Transcript([
      [new RegExp(`\\b(${ports.join("|")})\\b`, "g"), "46460"],
      [new RegExp(directory, "g"), "/home/user"],
    ]);
    try {
      await areas[name]?.({ transcript, cluster });
    } finally {
      transcript.write(name);
    }
    for (const line of transcript.called) called.add(line);
    await clean(transcript);
    expect(transcript.text).toBe(transcript.committed(name));
  });

  test("no command is left out", () => {
    const lines = [...called].map((line) => wordsOf(line).join(" "));
    const missing = commands
      .filter(({ name }) => !ELSEWHERE.test(name))
      .map((command) => [command.name, ...(command.aliases ?? [])].filter(Boolean))
      .filter((names) => !names.some((name) => lines.some((line) => line === name || line.startsWith(`${name} `))))
      .map(([name]) => name);
    expect(missing).toEqual([]);
  });
});

/** Commands with tests of their own. */
const ELSEWHERE =
  /^(compose |registry |port-forward|tls |cluster |context |event stream|monitor|operator audit |operator raft pass-over|acl (auth-method|binding-rule|login)|login|setup (ingress|alerts|backup)|backup |volume move|host-agent|migrate|completion)/;
