// Each of three machines in turn loses its power, with Steppe and Docker Swarm on the same machines, both with their
// default settings.
import { addInstalledProgramsToPath } from "../../test/machine.mjs";
import { importRig } from "../../test/rig.mjs";
import { pause } from "../api.mjs";
import { Skipped } from "../context.mjs";

export const name = "dead-machine";
export const onlyByName = true;

const SWARM_COPIES = 3;
const POLL_MS = 500;
const WAIT_MAX_MS = 400_000;
/** A call that takes longer has waited for the dead machine. */
const SLOW_CALL_MS = 1000;

export async function run(context) {
  addInstalledProgramsToPath();
  const { SteadySite, missingForSite } = await importRig("machines/steady-site.ts");
  if (missingForSite !== undefined) throw new Skipped(missingForSite);
  context.say("dead-machine: starting the machines");
  const site = await SteadySite.start();
  try {
    await startSwarm(site.cluster);
    for (const [round, victim] of site.cluster.servers.entries()) {
      const role = round === 1 ? "follower" : "leader";
      await arrange(site, victim, role);
      const { callsMs, steppeMs, swarmMs } = await cutPower(site, victim);
      context.say(`${victim.name}, ${role}: calls ${callsMs} ms, Steppe ${steppeMs} ms, Swarm ${swarmMs} ms\n`);
      context.recordWorst(`dead.${role}.calls`, callsMs);
      context.recordWorst(`dead.${role}.steppe`, steppeMs);
      context.recordWorst(`dead.${role}.swarm`, swarmMs);
      if (victim === site.cluster.servers.at(-1)) break;
      await victim.powerOn();
      await site.spread();
    }
  } finally {
    await site.cluster.destroy();
  }
}

async function startSwarm(cluster) {
  const [first, ...others] = cluster.servers;
  const advertise = (machine) => `--advertise-addr ${cluster.addresses(machine).private}`;
  // Swarm's default pool has the machines' own addresses.
  await first.type(`docker swarm init ${advertise(first)} --default-addr-pool 10.200.0.0/16`);
  const token = (await first.type("docker swarm join-token -q manager")).trim();
  for (const machine of others)
    await machine.type(
      `docker swarm join ${advertise(machine)} --token ${token} ${cluster.addresses(first).private}:2377`,
    );
}

async function waitFor(what, condition) {
  for (const startedMs = Date.now(); !(await condition().catch(() => false)); await pause(POLL_MS))
    if (Date.now() - startedMs > WAIT_MAX_MS) throw new Error(`waited in vain for ${what}`);
}

async function swarmCopies(machines) {
  const lists = await Promise.all(machines.map((machine) => machine.type("docker ps -q -f name=^swarm")));
  return lists.join("").split("\n").filter(Boolean).length;
}

/** Gives the victim this role in both systems, and a copy of Swarm's service. */
async function arrange({ cluster }, victim, role) {
  const { servers } = cluster;
  const listNodes = () => victim.type("docker node ls --format '{{.Hostname}} {{.Status}} {{.ManagerStatus}}'");
  const isSettled = async () => (await listNodes()).match(/Ready (Leader|Reachable)/g)?.length === servers.length;
  // Swarm has no command that moves the leadership, but a leader that is demoted gives it up.
  for (;;) {
    await waitFor("Swarm's managers", isSettled);
    const [, leader] = /(\S+) Ready Leader/.exec(await listNodes()) ?? [];
    if ((leader === victim.name) === (role === "leader")) break;
    const other = servers.find((machine) => machine.name !== leader);
    await other.type(`docker node demote ${leader}`);
    const info = () => cluster.machine(leader).type("docker info -f '{{.Swarm.ControlAvailable}}'");
    await waitFor("the demotion", async () => (await info()).trim() === "false");
    await waitFor("the promotion", () => other.type(`docker node promote ${leader}`));
  }
  await victim.type("docker service rm swarm 2>/dev/null || true");
  await waitFor("Swarm's old copies to stop", async () => (await swarmCopies(servers)) === 0);
  await victim.type(`docker service create -q --no-resolve-image --name swarm --network host --stop-signal KILL \\
    --replicas ${SWARM_COPIES} busybox:1 sleep inf`);
  if ((await swarmCopies([victim])) !== 1) throw new Error(`Swarm does not have one copy on ${victim.name}`);

  const wanted = role === "leader" ? victim : servers.find((machine) => machine !== victim);
  await waitFor("the transfer of leadership", async () => {
    if ((await cluster.leader()) === wanted) return true;
    await wanted.type(
      `steppe operator raft transfer-leadership -peer-address ${cluster.addresses(wanted).private}:4647`,
    );
    return false;
  });
  await cluster.waitUntilHealthy();
}

/** The times until the last call that failed or waited has ended, and until each system runs all copies again. */
async function cutPower(site, victim) {
  const cutMs = Date.now();
  const off = victim.powerOff();
  const timeUntil = (what, condition) => waitFor(what, condition).then(() => Date.now() - cutMs);
  const [steppeMs, swarmMs] = await Promise.all([
    timeUntil("Steppe's copies", () => site.isComplete()),
    timeUntil("Swarm's copies", async () => (await swarmCopies(site.living)) >= SWARM_COPIES),
    off,
  ]);
  // The new copies get their first calls.
  await pause(10_000);
  const calls = await site.callsSince(cutMs);
  const harmed = calls.filter(({ error, startedMs, endedMs }) => error || endedMs - startedMs > SLOW_CALL_MS);
  return { callsMs: Math.max(0, ...harmed.map(({ endedMs }) => endedMs - cutMs)), steppeMs, swarmMs };
}
