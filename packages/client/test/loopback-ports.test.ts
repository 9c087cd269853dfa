import { once } from "node:events";
import { createServer } from "node:http";

import { afterAll, beforeAll, expect, test } from "@jest/globals";
import { probeHttp } from "@steppe/probes";

import { loopbackPortsOf } from "../src/hooks/services/loopback-ports.js";

let requests = 0;
const foreign = createServer((_, response) => response.end(String(++requests)));
const own = createServer(({ url }, response) =>
  response.writeHead(url === "/away" ? 307 : 200, { location: `http://127.0.0.1:${portOf(foreign)}/` }).end(),
);
const portOf = (server): number => server.address().port;

beforeAll(() => Promise.all([foreign, own].map((server) => once(server.listen(0, "127.0.0.1"), "listening"))));
afterAll(() => Promise.all([foreign, own].map((server) => once(server.close(), "close"))));

function check(url: string, Networks: object[] | null, task: object = { Driver: "docker" }) {
  const loopbackPorts = loopbackPortsOf({
    Job: { TaskGroups: [{ Name: "g", Networks, Tasks: [task] }] },
    TaskGroup: "g",
    AllocatedResources: { Shared: { Ports: [{ Value: portOf(own) }] } },
  });
  const probe = { url, method: "POST", headers: {}, body: "x", redirectsMax: 5, loopbackPorts };
  return probeHttp(probe, 60_000, new AbortController().signal);
}

test.each([[[{ Mode: "bridge" }]], [[{ Mode: "cluster" }]], [null]])(
  "a container with the networks %j reaches no other program on the node's loopback",
  async (networks) => {
    const before = requests;
    const urls = ["127.0.0.1", "0.0.0.0", "2130706433"].map((host) => `http://${host}:${portOf(foreign)}/`);
    for (const url of [...urls, `http://127.0.0.1:${portOf(own)}/away`])
      expect(await check(url, networks)).toMatchObject({
        status: "critical",
        detail: expect.stringContaining("another program"),
      });
    expect(await check(`http://127.0.0.1:${portOf(own)}/`, networks)).toMatchObject({ status: "passing" });
    expect(requests).toBe(before);
  },
);

test("a task in the node's network checks any port", async () => {
  const url = `http://127.0.0.1:${portOf(foreign)}/`;
  const results = [
    await check(url, [{ Mode: "host" }]),
    await check(url, null, { Driver: "exec" }),
    await check(url, null, { Driver: "docker", Config: { network_mode: "host" } }),
  ];
  expect(results.map(({ status }) => status)).toEqual(["passing", "passing", "passing"]);
});
