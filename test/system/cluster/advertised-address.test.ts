import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readlinkSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { afterEach, beforeEach, expect } from "@jest/globals";

import { missingPrograms, missingRoot, unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";

const STEPPE = fileURLToPath(new URL("../../../packages/cli/bin/steppe.js", import.meta.url));
const { test } = unlessMissing(missingRoot ?? missingPrograms("unshare", "nsenter", "ip"));
const [PUBLIC, PRIVATE] = ["100.64.0.1", "10.0.0.1"];
let holder, directory;

/** A machine with a public card that has the default route, a private card, and two container bridges. */
beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), "steppe-address-"));
  holder = spawn("unshare", ["--net", "sleep", "3000"], { stdio: "ignore" });
  await until(() => readlinkSync(`/proc/${holder.pid}/ns/net`) !== readlinkSync("/proc/self/ns/net"));
  ip("link set lo up");
  addCard("br-0123456789ab", "172.18.0.1/16");
  addCard("docker0", "172.17.0.1/16");
  addCard("eth0", `${PUBLIC}/24`);
  addCard("eth1", `${PRIVATE}/24`);
  ip("route add default via 100.64.0.254");
});

afterEach(async () => {
  holder.kill();
  await once(holder, "exit");
  rmSync(directory, { recursive: true });
});

const inside = () => ["--target", String(holder.pid), "--net"];
const ip = (words) => execFileSync("nsenter", [...inside(), "ip", ...words.split(" ")]);

function addCard(name, address) {
  const peer = `x${name.slice(0, 8)}`;
  ip(`link add ${name} type veth peer name ${peer}`);
  ip(`address add ${address} dev ${name}`);
  for (const end of [name, peer]) ip(`link set ${end} up`);
}

const server = (...retry_join) => ({ server: { enabled: true, bootstrap_expect: 3, server_join: { retry_join } } });
const node = (...servers) => ({ client: { enabled: true, servers } });

/** Starts and stops the agent. Returns the host that it has advertised, and its log. */
async function start(settings) {
  const file = join(directory, "agent.json");
  writeFileSync(file, JSON.stringify({ data_dir: join(directory, "data"), ...settings }));
  const agent = spawn("nsenter", [...inside(), process.execPath, STEPPE, "agent", "-config", file]);
  const closed = once(agent, "close");
  let log = "";
  for (const stream of [agent.stdout, agent.stderr]) stream.on("data", (text) => (log += text));
  await until(() => log.includes("listens on") || agent.exitCode !== null, "the agent to start");
  agent.kill("SIGKILL");
  await closed;
  return { host: /listens on http:\/\/(.*):4646/.exec(log)?.[1], log };
}

const chosen = (host, reason) => ({
  host,
  log: expect.stringMatching(new RegExp(`advertises ${host} of .*${reason}`)),
});

test("a lone server takes the default route's address, and the private one when it grows to three", async () => {
  expect(await start(server())).toEqual(chosen(PUBLIC, "the default route"));
  ip("route replace default via 10.0.0.254");
  expect(await start(server())).toEqual(chosen(PUBLIC, "before its restart"));
  expect(await start(server(PRIVATE, "10.0.0.2", "10.0.0.3"))).toEqual(chosen(PRIVATE, "lists that address"));
});

test("a node takes the address that routes to most servers, and keeps it while it has it", async () => {
  const settings = node("100.64.7.7", "10.0.0.2", "10.0.0.3");
  expect(await start(settings)).toEqual(chosen(PRIVATE, "its route to 10.0.0.2"));
  ip("route add 10.0.0.2/31 via 100.64.0.254");
  expect(await start(settings)).toEqual(chosen(PRIVATE, "before its restart"));

  ip("link set eth1 down");
  expect((await start(settings)).host).toBe(PUBLIC);
  ip("link set eth1 up");
  expect((await start(settings)).host).toBe(PRIVATE);
  expect((await start(node("100.64.0.9"))).host).toBe(PUBLIC);
});

test("a container bridge is never advertised, unless the configuration names it", async () => {
  expect(await start(node("172.17.0.2", "127.0.0.1", "name.invalid"))).toEqual(chosen(PUBLIC, "the default route"));
  for (const card of ["eth0", "eth1"]) ip(`link delete ${card}`);
  expect(await start(server())).toEqual({ host: undefined, log: expect.stringContaining('set "advertise"') });
  const advertise = { http: "172.17.0.1", rpc: "172.17.0.1", serf: "172.17.0.1" };
  expect((await start({ ...server(), advertise })).host).toBe("172.17.0.1");
});
