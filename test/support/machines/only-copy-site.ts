import { expect } from "@jest/globals";

import type { AllocListStub, NodeListStub } from "../../../packages/structs/src/index.js";
import { until } from "../until.js";
import type { Machine } from "./machine.js";
import { SteadySite } from "./steady-site.js";

/** A steady site whose services have one copy each, and take 20 seconds to start. */
export class OnlyCopySite {
  readonly #site: SteadySite;
  readonly #file;

  private constructor(site: SteadySite, file) {
    this.#site = site;
    this.#file = file;
  }

  static async start(): Promise<OnlyCopySite> {
    const steady = await SteadySite.start();
    try {
      const file = JSON.parse(await steady.cluster.desk.type("cat site/compose.yaml"));
      for (const service of Object.values(file.services)) {
        service.deploy.replicas = 1;
        service.command[2] = `sleep 20; ${service.command[2]}`;
      }
      file.services.app.healthcheck = { test: "wget -qO- 127.0.0.1:8000", interval: "1s", start_period: "40s" };
      const site = new OnlyCopySite(steady, file);
      await site.#release(steady.cluster.servers[0]);
      return site;
    } catch (error) {
      await steady.cluster.destroy();
      throw error;
    }
  }

  destroy(): Promise<void> {
    return this.#site.cluster.destroy();
  }

  /** Stops the agent of the service's copy, and returns the calls that fail until the cluster is whole again. */
  async failuresWithoutAgent(
    service: string,
    meanwhile: { restartsFirst?: boolean; isDrained?: boolean; returns?: boolean; isReleased?: boolean },
  ) {
    const site = this.#site;
    const { cluster } = site;
    const runs = async (one: Machine) => (await site.containers([one])).some((name) => name.startsWith(`/${service}-`));
    const owner = cluster.servers[(await Promise.all(cluster.servers.map(runs))).indexOf(true)];
    const via = cluster.servers.find((one) => one !== owner);
    const replacement = async () =>
      (await cluster.request<AllocListStub[]>("/v1/job/site/allocations", { via })).find(
        ({ TaskGroup, NodeName, ClientStatus, DesiredStatus }) =>
          TaskGroup === service && NodeName !== owner.name && ClientStatus === "running" && DesiredStatus === "run",
      );
    const isReplaced = async () => (await replacement())?.TaskStates[service].Health === "healthy";
    const sinceMs = Date.now();
    if (meanwhile.restartsFirst) await owner.type("systemctl restart steppe");
    await owner.type("systemctl stop steppe");
    await until(replacement, "the start of the replacement");
    const nodes = () => cluster.request<NodeListStub[]>("/v1/nodes", { via });
    const { ID } = (await nodes()).find(({ Name }) => Name === owner.name);
    const onNode = (command: string) => via.type(`steppe node ${command} ${ID} 2>&1`);
    if (meanwhile.isDrained) await onNode("drain -enable -yes -detach");
    if (meanwhile.returns) {
      await owner.type("systemctl start steppe");
      await until(async () => (await nodes()).every(({ Status }) => Status === "ready"), "the node's return");
      expect(await isReplaced()).toBe(false);
    } else if (meanwhile.isReleased) {
      this.#file.services[service].environment = { RELEASE: "2" };
      await this.#release(via);
    }
    await until(isReplaced, "the replacement");
    // This waits until each machine serves a call, which the agent's return must not be needed for.
    await site.callsSince(sinceMs);
    await owner.type("systemctl start steppe");
    await until(async () => (await site.containers()).length === 2, "the end of the lost copies");
    await onNode("eligibility -enable");
    await cluster.waitUntilHealthy();
    return await site.failuresSince(sinceMs);
  }

  async #release(via: Machine): Promise<void> {
    const { cluster } = this.#site;
    await cluster.desk.write("/root/site/compose.yaml", JSON.stringify(this.#file));
    const address = `https://${cluster.addresses(via).private}:4646`;
    await cluster.desk.type(`steppe job run -address ${address} site/compose.yaml 2>&1`);
  }
}
