import { execFile } from "node:child_process";
import { generateKeyPairSync } from "node:crypto";
import { existsSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

import { expect } from "@jest/globals";
import { createCluster } from "@steppe/testing";

import { until } from "../../../../test/support/until.js";
import { type Stage, UUID } from "./caller.js";

async function agents({ steppe }: Stage): Promise<void> {
  await steppe.formats("server members", "0.Name", "server-1.global");
  await steppe.ignores("server members", "-detailed");
  await steppe.adds("server members", "-verbose", "raft_vsn=");
  await steppe.formats("agent-info", "member.Name", "server-1.global");
  await steppe.formats("operator gossip keyring list", "NumNodes", 1);
  await steppe.shows("operator metrics -format=prometheus -pretty", "# TYPE ");
  expect(await steppe.json("operator metrics")).toHaveProperty("Gauges");
  await steppe.shows("operator metrics -t '{{len .Gauges}}'", /^\d+$/);
  await steppe.fails("operator api -X GET -H 'X-Nomad-Token: wrong' /v1/nodes", "status 403");
  await steppe.removes("operator api -X GET /v1/nodes", "-filter 'Name == `node-1`'", "node-2");
  await steppe.shows("operator api -X DELETE -dryrun /v1/namespace/one", /^curl -X DELETE/);
  expect((await steppe.run("operator api -X GET -verbose /v1/regions")).err).toContain("< HTTP/1.1 200");
}

async function streams({ steppe, cluster }: Stage): Promise<void> {
  const template = "-t '{{range .Events}}{{.Topic}}:{{.Key}} {{end}}'";
  await steppe.ok("namespace apply earlier");
  await steppe.ok("namespace apply later");
  await steppe.ok("var put -out=none streamed a=b");
  const { ModifyIndex } = await steppe.json("namespace status later");
  await steppe.follows(
    `event stream -namespace=* -topic=Namespace -index=${ModifyIndex} ${template}`,
    /^Namespace:later \n$/,
  );
  // The server logs a warning for each of these requests.
  const warn = () => cluster.api.put("/v1/agent/force-leave?node=server-1.global");
  await steppe.follows(
    "monitor -server-id=leader -log-level=warn -log-include-location",
    /^\S+ \[WARN\] .*force-leave/,
    warn,
  );
  const { out } = await steppe.follows("monitor -json -log-level=warn", /force-leave.*\n/, warn);
  expect(JSON.parse(out.split("\n")[0])).toMatchObject({
    level: "warn",
    message: expect.stringContaining("force-leave"),
  });
  await steppe.fails("monitor -node-id=node-1 -log-level=loud", "Unknown log level");
  expect(steppe.requests).toMatch(new RegExp(`node_id=${UUID.source}`));
  await steppe.fails("monitor export -on-disk -node-id=node-1", "writes no log_file");
  await steppe.fails("monitor export -on-disk -server-id=nobody", "nobody");
  await steppe.fails("monitor export -service-name=steppe -logs-since=long -follow", "logs_since");
  expect(steppe.requests).toContain("service_name=steppe&logs_since=long&follow=true");
}

async function settings({ steppe }: Stage): Promise<void> {
  await steppe.ok(
    "operator autopilot set-config -cleanup-dead-servers=false -max-trailing-logs=99 -last-contact-threshold=3s -min-quorum=3 " +
      "-server-stabilization-time=4s -disable-upgrade-migration=true -redundancy-zone-tag=z -upgrade-version-tag=v",
  );
  expect(await steppe.json("operator autopilot get-config")).toMatchObject({
    CleanupDeadServers: false,
    MaxTrailingLogs: 99,
    LastContactThreshold: "3s",
    MinQuorum: 3,
    ServerStabilizationTime: "4s",
  });
  await steppe.template("operator autopilot get-config", "MinQuorum", 3);
  await steppe.formats("operator autopilot health", "Servers.0.Leader", true);
  await steppe.adds("operator autopilot health", "-verbose", UUID);
  const [{ ID }] = (await steppe.json("operator raft list-peers")).Servers;
  await steppe.fails(`operator raft remove-peer -yes -peer-id=${ID.slice(0, 7)}`, "The only server that votes");
  await steppe.ok("operator consul-datacenter old-dc");
  await steppe.removes("operator consul-datacenter", "-remove", "old-dc");
  const set = "operator scheduler set-config";
  await steppe.fails(`${set} -check-index=999999`, "somebody else");
  await steppe.ok(
    `${set} -scheduler-algorithm=spread -memory-oversubscription=true -reject-job-registration=true -node-limit-for-feasibility-checks=5 ` +
      "-preempt-batch-scheduler=true -preempt-service-scheduler=true -preempt-sysbatch-scheduler=true -preempt-system-scheduler=false",
  );
  expect((await steppe.json("operator scheduler get-config")).SchedulerConfig).toMatchObject({
    MemoryOversubscriptionEnabled: true,
    RejectJobRegistration: true,
    PreemptionConfig: {
      BatchSchedulerEnabled: true,
      ServiceSchedulerEnabled: true,
      SysBatchSchedulerEnabled: true,
      SystemSchedulerEnabled: false,
    },
  });
  await steppe.template("operator scheduler get-config", "SchedulerConfig.SchedulerAlgorithm", "spread");
}

async function rootKeys({ steppe }: Stage): Promise<void> {
  const keyring = "operator root keyring";
  const [{ KeyID }] = await steppe.json(`${keyring} list`);
  await steppe.template(`${keyring} list`, "0.KeyID", KeyID);
  await steppe.adds(`${keyring} list`, "-verbose", KeyID);
  await steppe.formats(`${keyring} rotate -now`, "State", "active");
  await steppe.fails(`${keyring} rotate -now -prepublish=1h`, "either -now or -prepublish");
  await steppe.sends(`${keyring} rotate -full`, "full=true");
  const later = async (): Promise<string> =>
    new RegExp(`(${UUID.source}) +prepublished`).exec(await steppe.ok(`${keyring} rotate -prepublish=1h -verbose`))![1];
  const [first, second, third] = [await later(), await later(), await later()];
  await steppe.sends(`${keyring} remove -force -verbose -yes ${first.slice(0, 7)}`, "force=true");
  expect(await steppe.json(`${keyring} remove -force ${second}`)).toEqual({ KeyID: second });
  await steppe.template(`${keyring} remove -force ${third}`, "KeyID", third);
}

async function debugBundles({ steppe }: Stage): Promise<void> {
  const unused = [
    "consul-ca-cert consul-ca-path consul-client-cert consul-client-key consul-http-addr consul-token consul-token-file",
    "event-index event-topic log-lookback pprof-duration pprof-interval",
    "vault-address vault-ca-cert vault-ca-path vault-client-cert vault-client-key vault-token",
  ].flatMap((names) => names.split(" ").map((name) => `-${name}=1s`));
  const collect = async (output: string, flags: string): Promise<Record<string, string[]>> => {
    await steppe.ok(`operator debug -output=${output} ${flags}`);
    const root = join(output, readdirSync(output)[0]);
    const list = (name: string): string[] => (existsSync(join(root, name)) ? readdirSync(join(root, name)) : []);
    return { servers: list("server"), nodes: list("client"), intervals: list("interval") };
  };
  const { ID } = await steppe.json("node status node-2");
  const one = await collect(
    "one",
    `-duration=0s -node-id=${ID} -server-id=nobody -verbose -log-file-export -log-include-location ${unused.join(" ")}`,
  );
  expect(one).toEqual({ servers: [], nodes: [ID], intervals: ["0000"] });
  expect((await collect("none", "-duration=0s -node-class=other")).nodes).toEqual([]);
  const timed = await collect("timed", "-duration=300ms -interval=1h -max-nodes=1 -log-level=warn");
  expect(timed).toEqual({ servers: ["server-1.global"], nodes: [expect.any(String)], intervals: ["0000"] });
  expect(steppe.requests).toContain("log_level=warn");
}

async function snapshots({ steppe }: Stage): Promise<void> {
  await steppe.ok("operator recovery-key create old.key");
  const { Fingerprint } = await steppe.json("operator recovery-key status");
  await steppe.fails("operator recovery-key create new.key", "-replace");
  await steppe.ok("operator recovery-key create -replace new.key");
  await steppe.fails("operator recovery-key set old.key", /replace/i);
  await steppe.ok("operator recovery-key set -replace old.key");
  await steppe.template("operator recovery-key status", "Fingerprint", Fingerprint);
  await steppe.ok("operator snapshot save -redact state.snap");
  await steppe.formats("operator snapshot inspect -key=old.key state.snap", "UnreadableKeys", 0);
  const steppeJs = fileURLToPath(new URL("../../bin/steppe.js", import.meta.url));
  const piped = '"$0" "$1" operator snapshot save - | "$0" "$1" operator snapshot inspect -json -';
  const { stdout } = await promisify(execFile)("sh", ["-c", piped, process.execPath, steppeJs], { env: process.env });
  expect(JSON.parse(stdout)).toMatchObject({ RecoveryKey: Fingerprint });
  writeFileSync("wrong.key", generateKeyPairSync("x25519").privateKey.export({ type: "pkcs8", format: "pem" }));
  await steppe.fails("operator snapshot inspect -key=wrong.key state.snap", "does not open");
  const other = await createCluster({ nodes: 0 });
  try {
    const restore = `operator snapshot restore -address=${other.address} state.snap`;
    await steppe.fails("operator snapshot restore -drill -force state.snap", "which is in use");
    await steppe.fails(`${restore} -key=wrong.key`, /force/);
    expect((await steppe.run(`${restore} -key=wrong.key -force`)).err).toContain("cannot open");
    await steppe.ok(`${restore} -key=old.key`);
    await until(
      async () => (await steppe.run(`var get -address=${other.address} -item=a v/one`)).out === "1",
      "a variable",
    );
  } finally {
    await other.stop();
  }
}

async function raft({ steppe }: Stage): Promise<void> {
  const configuration = { server: { leader_wait: "500ms" }, autopilot: { cleanup_dead_servers: false } };
  const cluster = await createCluster({ servers: 3, nodes: 0, configuration });
  try {
    const [first, second, third] = cluster.servers;
    const at = `-address=${first.address}`;
    const peers = async () => (await steppe.json(`operator raft list-peers -stale ${at}`)).Servers;
    const idOf = async ({ rpcAddress }: typeof first) =>
      (await peers()).find(({ Address }) => Address === rpcAddress).ID;
    const transfer = async (flag: string, target: typeof first): Promise<void> => {
      await until(async () => (await steppe.run(`operator raft transfer-leadership ${at} ${flag}`)).code === 0, flag);
      await until(async () => (await cluster.leader()) === target, "the new leader");
    };
    await steppe.template(`operator raft list-peers -stale ${at}`, "Servers.0.Voter", true);
    await steppe.adds(`operator raft list-peers -stale ${at}`, "-verbose", UUID);
    await transfer(`-peer-id=${await idOf(second)}`, second);
    await transfer(`-peer-address=${first.rpcAddress}`, first);
    expect((await steppe.run(`server force-leave ${at} server-3.global`)).err).toContain("has not failed");
    const { data } = await third.api.get<{ config: { DataDir: string } }>("/v1/agent/self");
    await third.api.put("/v1/namespace", { Name: "stored" });
    await third.api.get("/v1/namespace/stored?consistent");
    await steppe.fails(`operator raft remove-peer ${at} -peer-address=127.0.0.1:1`, "127.0.0.1:1");
    await steppe.fails(`operator raft remove-peer ${at} -peer-id=nobody`, "nobody");
    await third.stop();
    await second.stop();
    await until(
      async () => (await steppe.run(`job status ${at}`)).err.includes("No cluster leader: add -stale"),
      "no leader",
    );
    await steppe.shows(`job status -stale ${at}`, "No running jobs");
    await until(async () => {
      await steppe.ok(`server force-leave -prune ${at} server-3.global`);
      return !(await steppe.ok(`server members ${at} -json`)).includes("server-3");
    }, "the server's removal");
    await offline({ steppe }, data.config.DataDir);
  } finally {
    await cluster.stop();
  }
}

async function offline({ steppe }: Pick<Stage, "steppe">, directory: string): Promise<void> {
  await steppe.formats(`operator raft info ${directory}`, "Voters", 3);
  await steppe.adds(`operator raft logs ${directory}`, "-pretty", /^\{\n {2}"/);
  await steppe.adds(`operator raft state -last-index=1 ${directory}`, "-pretty", '\n  "Name": "stored"');
  const entries = (await steppe.ok(`operator raft logs ${directory}`)).split("\n").map((line) => JSON.parse(line));
  const { Index } = entries.findLast(({ Type }) => Type === "Command");
  // Only an entry that has not been applied can be removed.
  rmSync(join(directory, "state"), { recursive: true });
  await steppe.shows(`operator raft pass-over -pretty ${directory} ${Index}`, `{\n  "Index": ${Index},`);
}

export const operatorAreas = [agents, streams, settings, rootKeys, debugBundles, snapshots, raft];
