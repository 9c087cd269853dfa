// Three servers and a node of the real Nomad and of Steppe, for the search over switches. Requests go to the nodes.
import { Processes } from "../../processes/processes.js";
import { freePorts } from "../../ports.js";
import { notYet, until } from "../../until.js";
import { startPeer } from "../peer.js";
import { Target } from "../target.js";

export interface SearchedCluster {
  readonly api: Target;
  /** Resolves once the leader is dead. It is started again when another has been elected. */
  killLeader(): Promise<void>;
  /** Resolves when all three servers run again. */
  recovered(): Promise<unknown>;
  [Symbol.asyncDispose](): Promise<void>;
}

/** One server is down at a time, so that the others keep a quorum. `cycle` calls its argument after the kill. */
function oneKillAtATime(cycle: (onKilled: () => void) => Promise<void>) {
  let pending: Promise<void> | undefined;
  return {
    killLeader: () =>
      new Promise<void>((resolve, reject) => {
        if (pending) return resolve();
        pending = cycle(resolve).then(() => (pending = undefined), reject) as Promise<void>;
      }),
    recovered: async () => pending,
  };
}

export async function startNomadCluster(): Promise<SearchedCluster> {
  const first = await freePorts(9);
  const ports = [first, first + 3, first + 6];
  const server = {
    bootstrap_expect: 3,
    server_join: { retry_join: ports.map((port) => `127.0.0.1:${port + 2}`), retry_interval: "1s" },
  };
  const servers: Target[] = [];
  for (const port of ports)
    servers.push(await startPeer("nomad", { name: `s${port}`, server }, { port, without: "client", isReady: false }));
  const client = { servers: ports.map((port) => `127.0.0.1:${port + 1}`), gc_max_allocs: 2000 };
  const api = await startPeer("nomad", { client }, { without: "server" });
  const leaderAt = (target: Target) => target.json<string>("GET /v1/status/leader").catch(notYet);
  const kills = oneKillAtATime(async (onKilled) => {
    const address = await until(() => leaderAt(api));
    const leader = servers[ports.indexOf(Number(address.split(":")[1]) - 1)];
    const other = servers.find((one) => one !== leader);
    await leader.killAndRestart(async () => {
      onKilled();
      await until(async () => !["", address].includes(await leaderAt(other)), "Nomad's next leader");
    });
    await until(() => leader.json("GET /v1/namespaces"), "Nomad's server to return");
  });
  const dispose = async () => {
    await kills.recovered();
    await Promise.all([api, ...servers].map((one) => one.stop()));
  };
  return { api, ...kills, [Symbol.asyncDispose]: dispose };
}

export async function startSteppeCluster(): Promise<SearchedCluster> {
  const servers = ["s1", "s2", "s3"].map((name) => ({ name, region: "global", role: "server" as const }));
  const client = { cpu_total_compute: 4000, options: { "driver.mock_driver.enable": "true" } };
  const cluster = await Processes.layOut([...servers, { name: "n", region: "global", role: "client" }], { client });
  cluster.startAll();
  await cluster.waitForNodes("s1", 1);
  const kills = oneKillAtATime(async (onKilled) => {
    const leader = await cluster.waitForLeader("global");
    await cluster.kill(leader, "SIGKILL");
    onKilled();
    await cluster.waitForLeader("global");
    cluster.start(leader);
    await cluster.waitForLeader("global");
  });
  const dispose = async () => {
    await kills.recovered();
    await cluster.dispose();
  };
  return { api: new Target(`http://${cluster.agent("n").http}`, dispose), ...kills, [Symbol.asyncDispose]: dispose };
}
