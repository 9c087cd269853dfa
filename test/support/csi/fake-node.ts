import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { json } from "node:stream/consumers";

import { FakeController, pluginReports } from "./fake-controller.js";

export const FAKE_NODE = "c5100000-1111-4111-8111-111111111111";

export interface FakeNode {
  readonly controller: FakeController;
  /** Sends a request of a node agent: `csi/claim`. */
  send(path: string, body: object): Promise<unknown>;
}

/**
 * Runs the steps while the cluster has one more node, `storage`, which reports the monolith plugin `disks` and responds
 * to its controller calls. It runs no task, so commands and pages can be tested without root or a real plugin.
 */
export async function withFakeNode(
  cluster: { readonly address: string; readonly token?: string | undefined },
  steps: (node: FakeNode) => Promise<void>,
): Promise<void> {
  const controller = new FakeController();
  const server = createServer((request, response) => {
    json(request).then(
      (body) => response.end(JSON.stringify(controller.respond(request.url ?? "", body))),
      () => response.writeHead(404).end(),
    );
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const put = async (path: string, body: object): Promise<unknown> => {
    const headers = { "x-steppe-node-secret": "secret", "x-nomad-token": cluster.token ?? "", connection: "close" };
    const url = `${cluster.address}/v1/${path}`;
    const response = await fetch(url, { method: "PUT", headers, body: JSON.stringify(body) });
    if (!response.ok) throw new Error(`${path}: ${await response.text()}`);
    return response.json();
  };
  const send = (path: string, body: object): Promise<unknown> => put(`node/${FAKE_NODE}/${path}`, body);
  const introduce = async (): Promise<unknown> =>
    cluster.token && ((await put("acl/identity/client-introduction-token", {})) as { JWT: string }).JWT;
  const Node = {
    ID: FAKE_NODE,
    Name: "storage",
    Datacenter: "storage",
    Status: "ready",
    ...pluginReports("storage"),
    HTTPAddr: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    Attributes: { "steppe.features": "csi" },
    Drivers: { fake: { Detected: true, Healthy: true } },
    NodeResources: { Cpu: { CpuShares: 4000 }, Memory: { MemoryMB: 8192 }, Disk: { DiskMB: 100_000 } },
  };
  let heartbeat: Promise<unknown> = introduce().then((IntroductionToken) =>
    send("register", { Node, IntroductionToken }),
  );
  const timer = setInterval(
    () => void (heartbeat = send("heartbeat", { Status: "ready" }).catch(() => undefined)),
    2000,
  );
  try {
    await heartbeat;
    await steps({ controller, send });
  } finally {
    clearInterval(timer);
    await heartbeat.catch(() => undefined);
    server.closeAllConnections();
    server.close();
    await send("purge", {}).catch(() => undefined);
  }
}
