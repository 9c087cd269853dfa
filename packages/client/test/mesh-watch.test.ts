import { expect, test } from "@jest/globals";
import { systemClock } from "@steppe/shared";

import { until } from "../../../test/support/until.js";
import { MeshWatch } from "../src/hooks/mesh/mesh-watch.js";
import { quietLogger, random } from "./fixtures.js";

const sidecar = (Node: string, Address: string, Port: number) => ({
  Node: { ID: "of-a-server", Node, Datacenter: "global", Address: Node === "own" ? "10.0.0.1" : "10.0.0.2" },
  Service: { ID: `_nomad-task-${Port}`, Address, Port },
  Checks: [],
});

test("a proxy gets no upstream address that is local to another node, and those of its own node", async () => {
  const instances = [
    sidecar("own", "127.0.0.1", 1),
    sidecar("own", "172.26.64.2", 2),
    sidecar("other", "127.0.0.1", 3),
    sidecar("other", "172.26.64.2", 4),
    sidecar("other", "10.0.0.2", 5),
  ];
  const watch = new MeshWatch({
    pool: { request: ({ path }) => Promise.resolve({ index: 1, data: path.includes("/health/") ? instances : null }) },
    node: () => ({ ID: "own", HTTPAddr: "10.0.0.1:4646", Attributes: {} }),
    clock: systemClock,
    random,
    logger: quietLogger,
  });
  const proxy = { service: "web", namespace: "default", upstreams: new Set(["db"]), onChange: () => undefined };
  watch.subscribe(proxy);
  try {
    await until(() => watch.missing(proxy) === undefined, "the servers' responses");
    const reachable = [
      { host: "127.0.0.1", port: 1 },
      { host: "172.26.64.2", port: 2 },
      { host: "10.0.0.2", port: 5 },
    ];
    expect(watch.news(proxy, new Map()).instances).toEqual([["db", reachable]]);
  } finally {
    watch.unsubscribe(proxy);
  }
});
