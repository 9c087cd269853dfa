import { NODE_INSTANCE_PATH } from "@steppe/api";
import type { ApiRequest, ApiResponse } from "@steppe/pipeline";
import type { NodeAgents } from "@steppe/server-context";
import { inBackground, must, SteppeError } from "@steppe/shared";
import {
  CSI_NODE_PATHS,
  type CSIControllerCall,
  type CSIVolumeUse,
  IMAGE_PULL_PATH,
  type ImagePull,
  type Node,
} from "@steppe/structs";

import type { World } from "../../world.js";
import type { Servers } from "../cluster/servers.js";
import type { Story } from "../story/story.js";
import { type Application, MAIN_TASK } from "./application.js";
import { type ApplicationObserver, Machine } from "./machine.js";
import { loggerOf, SimulatedNodeAgent } from "./node-agent.js";
import type { Outsider } from "./node-row.js";
import { SimulatedStandby } from "./standby.js";
import { StorageSystem } from "./storage-system.js";

const CALL_MS = 200;

export interface NodesOptions {
  readonly count: number;
  readonly hasController: boolean;
  readonly memoryMB: number;
  readonly hasDocker?: boolean;
  /** Applies to the last machine. */
  readonly outsider: Outsider | undefined;
  readonly world: World;
  readonly story: Story;
  readonly observer: ApplicationObserver;
  readonly servers: () => Servers;
  /** Whether agents have the hook that mounts host volumes, and waits for their earlier writers. */
  readonly mountsHostVolumes?: boolean;
  readonly backups?:
    | { serve(machine: Machine, agent: SimulatedNodeAgent, path: string, body: unknown): Promise<unknown> | undefined }
    | undefined;
}

/** The machines that run jobs, their agents, and the routes through which servers call those. */
export class Nodes implements NodeAgents {
  readonly machines: readonly Machine[];
  readonly storage: StorageSystem;
  readonly #agents = new Map<Machine, SimulatedNodeAgent>();
  readonly #standbys = new Map<Machine, SimulatedStandby>();
  readonly #options: NodesOptions;

  constructor(options: NodesOptions) {
    const { count, world, story, observer, memoryMB, hasDocker } = options;
    this.#options = options;
    this.machines = Array.from({ length: count }, (_, index) => new Machine(index + 1, world, story, observer));
    for (const { settings } of this.machines) Object.assign(settings, { memoryMB, hasDocker });
    must(this.machines.at(-1), "there are machines").settings.outsider = options.outsider;
    this.storage = new StorageSystem(story, () => this.running, options.hasController);
  }

  get running(): Application[] {
    return this.machines.flatMap((machine) => machine.running);
  }

  /** The machines on which jobs may run. */
  get insiders(): Machine[] {
    return this.machines.filter(({ settings }) => !settings.outsider);
  }

  /** Every start of the allocation's main task, in order. */
  startsOf(allocationId: string): Application[] {
    return this.machines.flatMap(({ applications }) =>
      applications.filter((one) => one.allocationId === allocationId && one.task === MAIN_TASK),
    );
  }

  agentOn(machine: Machine): SimulatedNodeAgent | undefined {
    return this.#agents.get(machine);
  }

  standbyOn(machine: Machine): SimulatedStandby | undefined {
    return this.#standbys.get(machine);
  }

  /** Undefined for the node of a disk that was erased. */
  machineOf(nodeID: string): Machine | undefined {
    return this.machines.find(({ settings }) => settings.id === nodeID);
  }

  /** Does nothing if the machine is off, or has an agent. */
  startAgent(machine: Machine): void {
    if (!machine.isOn || this.#agents.has(machine)) return;
    const recall = (): ReturnType<SimulatedStandby["handOver"]> | undefined => {
      const standby = this.#standbys.get(machine);
      this.#standbys.delete(machine);
      return standby?.handOver();
    };
    const { servers, mountsHostVolumes } = this.#options;
    const agent = new SimulatedNodeAgent(machine, {
      servers: servers(),
      storage: this.storage,
      mountsHostVolumes,
      recall,
    });
    this.#agents.set(machine, agent);
    inBackground(agent.start());
  }

  killAgent(machine: Machine): void {
    this.#agents.get(machine)?.process.kill();
    this.#agents.delete(machine);
    // During a shutdown systemd starts no further agent.
    if (machine.shutdownMs !== undefined) this.#switchOff(machine);
    else if (!this.#standbys.has(machine)) this.#startStandby(machine);
  }

  #startStandby(machine: Machine): void {
    const [last, servers] = [machine.clusterNetwork, this.#options.servers()];
    machine.networkWriter = "agent";
    if (!last?.members.length) return;
    const orders = { ...last, kind: "network", subnet: last.layout.subnet, usesRoute: false } as const;
    const random = this.#options.world.randomFor(`standby of ${machine.name}`);
    this.#standbys.set(machine, new SimulatedStandby(machine, orders, servers, random, loggerOf(machine, servers)));
  }

  #switchOff(machine: Machine): void {
    this.#standbys.get(machine)?.kill();
    this.#standbys.delete(machine);
    machine.powerOff();
  }

  boot(machine: Machine): void {
    machine.powerOn();
    this.startAgent(machine);
  }

  /** The agent stops its tasks, and then the machine goes off. */
  async shutDown(machine: Machine): Promise<void> {
    if (machine.shutdownMs !== undefined) return;
    const agent = this.#agents.get(machine);
    machine.shutdownMs = this.#options.world.nowMs;
    await agent?.shutDown();
    if (this.#agents.get(machine) === agent) this.killAgent(machine);
  }

  powerOff(machine: Machine): void {
    this.killAgent(machine);
    this.#switchOff(machine);
  }

  /** Whether the kernel of the node's machine responds, with or without an agent. */
  machineResponds(node: Node): boolean {
    const machine = this.machineOf(node.ID);
    return machine !== undefined && machine.isOn && !machine.isCutOff;
  }

  async serve(node: Node, request: ApiRequest): Promise<ApiResponse> {
    const machine = this.machineOf(node.ID);
    const agent = machine && this.#agents.get(machine);
    if (!machine || !agent || machine.isCutOff)
      throw new SteppeError("nodeUnreachable", `${node.Name} is unreachable`, 502);
    await new Promise<void>((resolve) => this.#options.world.after(CALL_MS, resolve));
    if (!agent.process.alive) throw new SteppeError("unknownOutcome", `the connection to ${node.Name} is lost`, 502);
    if (machine.formerClusters.includes(request.query.get("cluster") ?? ""))
      return { status: 421, headers: {}, body: "the server was left out" };
    if (request.path.startsWith("/v1/client/fs/logs/"))
      return { status: 200, headers: {}, body: `the ${request.query.get("type")} of a task on ${machine.name}\n` };
    const [, allocationId] = /^\/v1\/client\/allocation\/(.+)\/snapshot$/.exec(request.path) ?? [];
    if (allocationId !== undefined) return diskOf(machine, agent, allocationId);
    const body: unknown = JSON.parse(request.body?.toString() ?? "null");
    const ofBackups = this.#options.backups?.serve(machine, agent, request.path, body);
    if (ofBackups) return { status: 200, headers: {}, body: JSON.stringify(await ofBackups) };
    return { status: 200, headers: {}, body: JSON.stringify(this.#respond(machine, agent, request.path, body)) };
  }

  #respond(machine: Machine, agent: SimulatedNodeAgent, path: string, body: unknown): unknown {
    if (path === NODE_INSTANCE_PATH) return agent.instanceId;
    if (path === IMAGE_PULL_PATH) return machine.images.pullAhead(body as ImagePull, agent.process);
    if (path === CSI_NODE_PATHS.controller) return this.storage.call(body as CSIControllerCall);
    if (path === CSI_NODE_PATHS.release) {
      const { AllocID, ExternalID } = body as CSIVolumeUse;
      if (agent.allocations.get(AllocID)?.terminal === false)
        return { Error: { Code: "FAILED_PRECONDITION", Message: "the allocation still runs" } };
      machine.mounted.delete(AllocID);
      machine.volumeUses.delete(AllocID);
      const others = [...machine.volumeUses.values()].filter((use) => use.ExternalID === ExternalID);
      return { Response: { Users: others.map((use) => use.AllocID) } };
    }
    const { ID, Name } = body as { ID: string; Name: string };
    if (path.endsWith("host-volume-delete")) machine.settings.hostVolumes.delete(ID);
    else machine.settings.hostVolumes.set(ID, Name);
    agent.fingerprintAgain();
    return { HostPath: `/volumes/${ID}`, CapacityBytes: 0 };
  }
}

/** The real route waits for the allocation's end for a while before it responds with 409. */
function diskOf({ disks }: Machine, agent: SimulatedNodeAgent, allocationId: string): ApiResponse {
  const [runner, contents] = [agent.allocations.get(allocationId), disks.get(allocationId)];
  if (runner?.terminal === false) return { status: 409, headers: {}, body: "the allocation has not ended" };
  if (!runner || contents === undefined) return { status: 404, headers: {}, body: "the allocation has no disk" };
  return { status: 200, headers: {}, body: contents };
}
