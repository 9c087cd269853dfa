// The simulated cluster of the whole product, with nothing on it but one project.
import type { JsonRequest } from "@steppe/api";
import { must, type Random } from "@steppe/shared";
import { LOG_VERSION, type ReadView } from "@steppe/state";

import { Faults } from "../faults.js";
import { faultNames, standardOptions } from "../options.js";
import { EPOCH_MS, SimulatedProcess } from "../process.js";
import { SimulatedAuthority } from "../product/cluster/authority.js";
import { SimulatedHttpClient } from "../product/cluster/http-client.js";
import { httpAddressOf } from "../product/cluster/server-context.js";
import { Servers, type ServersOptions } from "../product/cluster/servers.js";
import type { Application } from "../product/nodes/application.js";
import type { Machine } from "../product/nodes/machine.js";
import { AMPLE_MEMORY_MB } from "../product/nodes/node-row.js";
import { Nodes, type NodesOptions } from "../product/nodes/nodes.js";
import { CommittedState } from "../product/promises/committed-state.js";
import { pick } from "../product/steps/choices.js";
import { Story } from "../product/story/story.js";
import type { World } from "../world.js";

const TIMEOUT_MS = 10_000;
const POLL_MS = 500;

export interface SiteObserver {
  /** A throw keeps the task from starting. */
  onLaunch(application: Application): void;
  /** The task gets its kill signal. */
  onTerminate?(application: Application): void;
  onCommit(): void;
}

export class Site {
  readonly story: Story;
  readonly servers: Servers;
  readonly nodes: Nodes;
  readonly #state: CommittedState;
  readonly #process: SimulatedProcess;
  readonly #client: SimulatedHttpClient;
  readonly #random: Random;

  constructor(
    readonly world: World,
    serverCount: number,
    observer: SiteObserver,
    backups?: NodesOptions["backups"] & ServersOptions["backups"],
    options: Partial<Pick<ServersOptions, "region" | "logVersion" | "receiver">> = {},
  ) {
    const story = (this.story = new Story(world));
    const ignore = (): void => undefined;
    this.#state = new CommittedState(world);
    this.nodes = new Nodes({
      count: 2,
      hasController: false,
      memoryMB: AMPLE_MEMORY_MB,
      world,
      story,
      observer: {
        onLaunch: (each) => observer.onLaunch(each),
        onTerminate: (each) => observer.onTerminate?.(each),
        beforeChange: ignore,
      },
      servers: () => this.servers,
      outsider: undefined,
      mountsHostVolumes: true,
      backups,
    });
    const none = Object.fromEntries(faultNames.map((name) => [name, 0]));
    this.servers = new Servers({
      world,
      story,
      logVersion: LOG_VERSION,
      ...options,
      nodeAgents: this.nodes,
      authority: new SimulatedAuthority({ nowMs: () => EPOCH_MS + world.nowMs, lifetimeMs: 0, broken: ignore }),
      backups,
      hasFastCollector: false,
      faults: new Faults({ ...standardOptions, ...none, servers: serverCount }),
      onCommit: (store) => {
        this.#state.view = store.snapshotView();
        observer.onCommit();
      },
    });
    this.#random = world.randomFor("team");
    this.#process = new SimulatedProcess(world, { rate: 1, wallOffsetMs: 0 }, this.#random);
    this.#client = new SimulatedHttpClient(this.servers, this.#process, this.#random);
  }

  get view(): ReadView {
    return this.#state.view;
  }

  get storageMachine(): Machine {
    return must(this.nodes.machines[0], "there are nodes");
  }

  get processes(): Application[] {
    return this.nodes.machines.flatMap(({ processes }) => processes);
  }

  async start(): Promise<void> {
    for (const server of this.servers.all) server.start();
    for (const machine of this.nodes.machines) this.nodes.boot(machine);
    while (this.view.count("nodes") < this.nodes.machines.length || this.view.count("rootKeys") === 0)
      await this.sleep(POLL_MS);
  }

  sleep(delayMs: number): Promise<void> {
    return this.#process.sleep(delayMs);
  }

  /** Resolves with whether the condition has come true in time. */
  async until(condition: () => boolean, limitMs: number): Promise<boolean> {
    for (const endMs = this.world.nowMs + limitMs; !condition() && this.world.nowMs < endMs;) await this.sleep(POLL_MS);
    return condition();
  }

  async request<T>(method: JsonRequest["method"], path: string, body?: object, timeoutMs = TIMEOUT_MS): Promise<T> {
    const server = must(pick(this.#random, this.servers.all), "there are servers");
    const address = httpAddressOf(server.address);
    return (await this.#client.request<T>({ method, path, body, address, timeoutMs })).data;
  }

  async createVolume(Name: string, { settings }: Machine): Promise<void> {
    const known = this.view.byIndex("hostVolumes", "byNode", settings.id).find((each) => each.Name === Name);
    const Volume = { ID: known?.ID ?? "", Name, NodeID: settings.id, PluginID: "mkdir" };
    await this.request("PUT", "/v1/volume/host/create", { Volume });
  }
}
