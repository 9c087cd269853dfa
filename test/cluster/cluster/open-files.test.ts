import { randomBytes, randomUUID } from "node:crypto";
import { once } from "node:events";
import { Agent, type IncomingMessage, request } from "node:http";
import { connect, type Socket } from "node:net";

import { expect, test } from "@jest/globals";
import { createJsonTransport, type JsonTransport } from "@steppe/api";

import { until } from "../../support/until.js";
import { Processes } from "../../support/processes/processes.js";

const FILES_MAX = 512;

function open(address: string): Socket {
  const { hostname, port } = new URL(`http://${address}`);
  const socket = connect(Number(port), hostname);
  return socket.on("error", () => undefined).resume();
}

test.each(["http", "rpc", "serf"] as const)(
  "more connections to the %s port than files do not stop a server",
  async (port) => {
    const cluster = await Processes.layOut([{ name: "s", region: "global", role: "server" }]);
    const agent = new Agent({ keepAlive: true, maxSockets: 1 });
    const write = async (number: number): Promise<number | undefined> => {
      const outgoing = request(`http://${cluster.agent("s").http}/v1/var/v${number}`, { method: "PUT", agent });
      outgoing.end(JSON.stringify({ Items: { text: randomBytes(30_000).toString("hex") } }));
      const [response] = (await once(outgoing, "response")) as [IncomingMessage];
      await once(response.resume(), "end");
      return response.statusCode;
    };
    let idle: Socket[] = [];
    try {
      cluster.start("s", { prefix: ["sh", "-c", `ulimit -n ${FILES_MAX} && exec "$@"`, "sh"] });
      await cluster.waitForLeader("global");
      await until(async () => (await write(0)) === 200);
      await until(() => {
        // The server closes a connection that sends nothing after a few seconds.
        idle = idle.filter(({ destroyed }) => !destroyed);
        while (idle.length < FILES_MAX + 50) idle.push(open(cluster.agent("s")[port]));
        return cluster.log("s").includes(`may have ${FILES_MAX} open files. Raise that limit`);
      });
      // This is more than LevelDB's write buffers hold, so it has to open new files.
      for (let number = 1; number <= 150; number++) expect(await write(number)).toBe(200);
      for (const socket of idle) socket.destroy();
      agent.destroy();
      await until(async () => (await write(0)) === 200, "a new connection to be accepted");
    } finally {
      for (const socket of idle) socket.destroy();
      agent.destroy();
      await cluster.dispose();
    }
  },
);

test("a fleet with more connections than files is reported, and keeps out neither heartbeats nor a save", async () => {
  const [NODES, FILES] = [150, 256];
  const server = { heartbeat_grace: "1h" };
  const settings = { server, limits: { http_max_conns_per_client: 0 } };
  const cluster = await Processes.layOut([{ name: "s", region: "global", role: "server" }], settings);
  const { http: address } = cluster.agent("s");
  const start = async (): Promise<void> => {
    cluster.start("s", { prefix: ["sh", "-c", `ulimit -n ${FILES} && exec "$@"`, "sh"] });
    await cluster.waitForLeader("global");
  };
  const transports: JsonTransport[] = [];
  const newClient = (): JsonTransport => transports[transports.push(createJsonTransport()) - 1];
  const common = { address, method: "GET", timeoutMs: 300_000 } as const;
  const refusals = new Set<string>();
  try {
    await start();
    for (let number = 0; number < NODES; number++) {
      const Node = { ID: randomUUID(), SecretID: randomUUID(), Name: `n${number}`, Datacenter: "dc1", Status: "ready" };
      const [transport, headers] = [newClient(), { "X-Steppe-Node-Secret": Node.SecretID }];
      const send = (action: string, body?: object) =>
        transport.request({
          ...common,
          method: body ? "PUT" : "GET",
          path: `/v1/node/${Node.ID}/${action}`,
          headers,
          body,
        });
      await send("register", { Node });
      send("assignments?index=1000000&wait=4m").catch((error: Error) => refusals.add(error.message));
      await send("heartbeat", { Status: "ready" });
    }
    expect([...refusals]).toEqual([expect.stringContaining("short of open files")]);
    const snapshot = await newClient().stream({ ...common, path: "/v1/operator/snapshot" });
    expect(Buffer.concat(await snapshot.toArray()).length).toBeGreaterThan(1000);
    const warning = `may have ${FILES} open files, and needs 631 for the nodes`;
    await until(async () => JSON.stringify(await cluster.json("s", "/v1/problems")).includes(`Server s ${warning}`));
    await cluster.kill("s", "SIGTERM");
    await start();
    await until(() => cluster.log("s").includes(warning), "the warning at the start");
  } finally {
    for (const transport of transports) transport.close();
    await cluster.dispose();
  }
});
