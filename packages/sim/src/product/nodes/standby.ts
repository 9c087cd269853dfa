import { type Handover, NetworkFollower, type NetworkOrders, ServerPool, type WantedSetup } from "@steppe/client";
import { inBackground, type Logger, type Random } from "@steppe/shared";

import type { SimulatedProcess } from "../../process.js";
import { SimulatedHttpClient } from "../cluster/http-client.js";
import { httpAddressOf } from "../cluster/server-context.js";
import type { Servers } from "../cluster/servers.js";
import type { Machine } from "./machine.js";

const STEP_MS = 1000;

/** A standby whose agent has exited. It follows the cluster network with the real code, and has no proxy. */
export class SimulatedStandby {
  /** The machine's count of cut-offs at the start. */
  readonly cutOffs: number;
  readonly #process: SimulatedProcess;
  readonly #follower: NetworkFollower;

  constructor(machine: Machine, orders: NetworkOrders, servers: Servers, random: Random, logger: Logger) {
    const process = (this.#process = machine.newProcess(random));
    this.cutOffs = machine.cutOffs;
    const clock = process.clock();
    const pool = new ServerPool({
      transport: new SimulatedHttpClient(servers, process, random, () => machine.isCutOff),
      configured: () => servers.all.map(({ address }) => httpAddressOf(address)),
      secretId: machine.settings.secret,
      clock,
      logger,
    });
    const step = (): void => inBackground(this.#follower.step());
    const apply = (wanted: WantedSetup): Promise<void> => {
      if (process.alive) machine.setUpClusterNetwork(wanted, "standby");
      return Promise.resolve();
    };
    const context = { pool, nodeId: machine.settings.id, clock, random, logger, onChange: step };
    this.#follower = new NetworkFollower(orders, context, apply);
    clock.every(STEP_MS, step);
  }

  async handOver(): Promise<Handover> {
    const handover = await this.#follower.stop();
    this.kill();
    return handover;
  }

  kill(): void {
    this.#process.kill();
  }
}
