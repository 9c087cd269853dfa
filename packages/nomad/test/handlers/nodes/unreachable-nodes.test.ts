// A dead machine's node is `disconnected` instead of `down` while an allocation, such as the ingress, waits for it.
import { once } from "node:events";
import { createServer } from "node:http";

import { describe, expect, jest, test } from "@jest/globals";
import { makeRequest } from "@steppe/pipeline";

import { RunOutputReader } from "../../../../leader/src/jobs/run-output-reader.js";
import { NodeForwarder } from "../../../src/agents/node-forwarder.js";
import { eventsOf } from "../../../src/events/topics.js";
import { jobInput, TestServer, uuid } from "../fixture.js";
import { addWorker } from "../scheduling.js";

const [LIVE, DEAD] = [uuid("a"), uuid("b")];

describe.each(["down", "disconnected"])("a node that is %s", (status) => {
  /** The warnings about a task, in a cluster with one live node and this one. */
  async function warningsAbout(task: object, deadNode: object): Promise<string> {
    const server = new TestServer();
    await addWorker(server, LIVE);
    await addWorker(server, DEAD, deadNode);
    server.apply("nodeStatusUpdate", { nodeID: DEAD, status, nowMs: 1, message: "", evaluations: [] });
    const TaskGroups = [{ Name: "g", Tasks: [{ Name: "t", Driver: "mock_driver", ...task }] }];
    const { json } = await server.ask("PUT", "/v1/validate/job", { Job: jobInput("web", { TaskGroups }) });
    return json.Warnings;
  }

  test("offers no driver", async () => {
    const node = { Drivers: { qemu: { Detected: true, Healthy: true } } };
    expect(await warningsAbout({ Driver: "qemu" }, node)).toContain('no node offers the driver "qemu"');
  });

  test("offers no Vault", async () => {
    const node = { Attributes: { "vault.source": "vault" } };
    expect(await warningsAbout({ Vault: {} }, node)).toContain("no node can run a task that uses Vault's secrets");
  });

  test("does not decide which Consul a template reads", async () => {
    const node = { Attributes: { "consul.source": "external" } };
    const Templates = [{ EmbeddedTmpl: '{{ key "a" }}', DestPath: "local/a" }];
    expect(await warningsAbout({ Templates }, node)).not.toContain("only some nodes use an external Consul");
  });

  test("has no healthy CSI plugin in the event stream", () => {
    const before = { Status: "ready", CSIControllerPlugins: {}, CSINodePlugins: { disks: { Healthy: true } } };
    const change = { table: "nodes", key: DEAD, before, after: { ...before, Status: status } };
    const event = eventsOf(change, "nodeStatusUpdate", new TestServer().state).find(
      ({ topic }) => topic === "CSIPlugin",
    );
    expect(event.payload().Plugin.Nodes).toEqual({});
  });

  test("is not asked for the output of a failed run", async () => {
    const rows = { jobRuns: { OutputStatus: "pending" }, allocations: { NodeID: DEAD }, nodes: { Status: status } };
    const serve = jest.fn(() => Promise.reject(new Error("no route to host")));
    const { context } = new TestServer();
    const state = { get: (table: string) => rows[table] };
    await new RunOutputReader({ ...context, state, nodeAgents: { serve } }).read(["run"]);
    expect(serve).not.toHaveBeenCalled();
  });

  test("is not blamed for a wrong setting when another agent has its address", async () => {
    const otherAgent = createServer((_request, response) => response.writeHead(508).end()).listen(0, "127.0.0.1");
    await once(otherAgent, "listening");
    const HTTPAddr = `127.0.0.1:${otherAgent.address().port}`;
    const node = { ID: DEAD, Name: "node-b", SecretID: "secret", Status: status, HTTPAddr };
    const forwarder = new NodeForwarder({ localHandler: () => undefined, region: "global" });
    try {
      const response = forwarder.serve(node, makeRequest({ url: "/v1/client/stats" }));
      await expect(response).rejects.toThrow(`it is ${status}, and another agent has that address now`);
    } finally {
      forwarder.close();
      otherAgent.close();
    }
  });
});
