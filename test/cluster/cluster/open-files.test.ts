import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { Agent, type IncomingMessage, request } from "node:http";
import { connect, type Socket } from "node:net";

import { expect, test } from "@jest/globals";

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
