import http from "node:http";

import { type Random, seededRandom } from "@steppe/shared";

/** What may go wrong, as a probability at each turn. */
export interface Chaos {
  /** A host is silent for long, and may come back. */
  readonly vanish: number;
  /** A container of a host ends of itself. */
  readonly crash: number;
  /** A host registers again, though nobody asked for it. */
  readonly repeat: number;
  /** A host reports a container that nobody asked for. */
  readonly stranger: number;
  /** A report is sent much later than it was made. */
  readonly late: number;
  /** An answer is lost on its way. */
  readonly lost: number;
}

export const CALM: Chaos = { vanish: 0, crash: 0, repeat: 0, stranger: 0, late: 0, lost: 0 };

export interface FleetOptions {
  /** `http://HOST:PORT` of the controllers. */
  readonly controllers: readonly string[];
  readonly hosts: number;
  readonly heartbeatMs: number;
  /** How long an instance waits before it asks for work again. */
  readonly pollMs: number;
  readonly chaos: Chaos;
  readonly seed: number;
}

interface Reply {
  readonly status: number;
  // The shapes are the API's.
  // eslint-disable-next-line @typescript-eslint/no-explicit-any
  readonly json: any;
}

const STATUS = { numCPU: 16, memoryAvailable: 60e9, memoryUsed: 1e9, diskAvailableRoot: 400e9 };
const WORK_MS = 200;

/** Hosts and engine instances as they would be out there, without anything that really runs. */
export class SimulatedFleet {
  readonly options: FleetOptions;
  readonly random: Random;
  chaos: Chaos;
  /** How often each launch was started, over all hosts. */
  readonly starts = new Map<string, number>();
  /** What has become of each launch, for whoever has to find out why. */
  readonly stories = new Map<string, string[]>();
  /** Launches that were started again though servers had answered a report or a registration of theirs before they were asked. */
  readonly startedAgain: string[] = [];
  /** By launch, when the servers first answered that they know that it runs, in `turns`. */
  readonly acknowledged = new Map<string, number>();
  /** Counts what is asked and answered, so that an answer can be told to be older than another's question. */
  turns = 0;
  /** By item, the outputs that instances have sent, whether or not they heard the answer. */
  readonly sent = new Map<string, Set<string>>();
  readonly failures: string[] = [];
  /** How many instances have been registered so far. */
  registered = 0;
  readonly hosts: SimulatedHost[];
  stopped = false;
  #loops: Promise<void>[] = [];
  readonly #pauses = new Set<() => void>();
  readonly #agent = new http.Agent({ keepAlive: true, maxSockets: 128, maxFreeSockets: 128 });

  constructor(options: FleetOptions) {
    this.options = options;
    this.chaos = options.chaos;
    this.random = seededRandom(options.seed);
    this.hosts = Array.from({ length: options.hosts }, (_, index) => new SimulatedHost(this, index));
  }

  start(): void {
    this.#loops = this.hosts.map((host) => host.run());
  }

  /** Resolves after a while, or at once when the fleet is stopped. */
  pause(ms: number): Promise<void> {
    if (this.stopped) return Promise.resolve();
    return new Promise((resolve) => {
      const end = (): void => {
        clearTimeout(timer);
        this.#pauses.delete(end);
        resolve();
      };
      const timer = setTimeout(end, ms);
      this.#pauses.add(end);
    });
  }

  /** Ends all loops; what was sent is waited for. */
  async stop(): Promise<void> {
    this.stopped = true;
    for (const end of this.#pauses) end();
    await Promise.all(this.#loops);
    this.#agent.destroy();
  }

  /** A server knows from now on that this launch runs. */
  acknowledge(launchID: string): void {
    if (this.acknowledged.has(launchID)) return;
    this.acknowledged.set(launchID, ++this.turns);
    this.tell(launchID, "known to run");
  }

  tell(launchID: string, event: string): void {
    const story = this.stories.get(launchID) ?? [];
    story.push(`${Math.round(performance.now())} ms: ${event}`);
    this.stories.set(launchID, story);
  }

  happens(probability: number): boolean {
    return probability > 0 && this.random.next() < probability;
  }

  /** Asks one controller after the other, until one answers with something else than "not now". */
  async post(path: string, body: unknown, token = ""): Promise<Reply> {
    const { controllers } = this.options;
    let last: Reply = { status: 0, json: undefined };
    for (let tried = 0; tried < controllers.length; tried++) {
      const base = controllers[Math.floor(this.random.next() * controllers.length)] ?? "";
      try {
        last = await this.#send("POST", base + path, body, token);
      } catch {
        continue;
      }
      if (last.status !== 503 && last.status !== 429) break;
    }
    if (last.status >= 500 && last.status !== 503) this.failures.push(`${path}: ${last.status}`);
    return last;
  }

  async get(path: string): Promise<Reply> {
    for (const base of this.options.controllers) {
      try {
        const reply = await this.#send("GET", base + path, undefined, "");
        if (reply.status < 500) return reply;
      } catch {
        continue;
      }
    }
    return { status: 0, json: undefined };
  }

  #send(method: string, url: string, body: unknown, token: string): Promise<Reply> {
    return new Promise((resolve, reject) => {
      const headers = {
        ...(body === undefined ? {} : { "content-type": "application/json" }),
        ...(token === "" ? {} : { authorization: `Bearer ${token}` }),
      };
      const request = http.request(url, { method, headers, agent: this.#agent, timeout: 20_000 }, (response) => {
        const chunks: Buffer[] = [];
        response.on("data", (chunk: Buffer) => chunks.push(chunk));
        response.on("error", reject);
        response.on("end", () => {
          const text = Buffer.concat(chunks).toString();
          const json: unknown = text === "" ? undefined : JSON.parse(text);
          resolve({ status: response.statusCode ?? 0, json });
        });
      });
      request.on("timeout", () => request.destroy(new Error("timeout")));
      request.on("error", reject);
      request.end(body === undefined ? undefined : JSON.stringify(body));
    });
  }
}

/** What a host is told to do. */
interface Orders {
  readonly mode: string;
  readonly launchContainer: readonly { readonly launchId: string; readonly engineId: string }[];
  readonly terminateContainer: readonly { readonly dockerContainerId: string }[];
}

interface Report extends Readonly<typeof STATUS> {
  readonly numContainers: number;
  readonly containerStatus: readonly { readonly launchID: string }[];
}

interface Container {
  readonly launchID: string;
  readonly engineID: string;
  readonly dockerContainerId: string;
  instance: SimulatedInstance | undefined;
}

/** One host: reports at its interval, and does what it is told. */
class SimulatedHost {
  readonly #fleet: SimulatedFleet;
  readonly #machine: string;
  readonly #containers = new Map<string, Container>();
  #id = "";
  #token = "";
  #strangers = 0;
  /** Moves when the host vanishes: nobody is there to act upon answers to what it asked before. */
  #life = 0;

  constructor(fleet: SimulatedFleet, index: number) {
    this.#fleet = fleet;
    this.#machine = `machine-${index}`;
  }

  get containers(): readonly { launchID: string }[] {
    return [...this.#containers.values()].filter(({ launchID }) => launchID !== "");
  }

  get strangers(): number {
    return this.#containers.size - this.containers.length;
  }

  async run(): Promise<void> {
    const { options } = this.#fleet;
    await this.#fleet.pause(this.#fleet.random.next() * options.heartbeatMs);
    while (!this.#fleet.stopped) {
      const fromMs = Date.now();
      await this.#turn();
      await this.#fleet.pause(Math.max(10, options.heartbeatMs - (Date.now() - fromMs)));
    }
    for (const { instance } of this.#containers.values()) instance?.kill();
  }

  async #turn(): Promise<void> {
    const fleet = this.#fleet;
    const { chaos, options } = fleet;
    if (fleet.happens(chaos.vanish)) {
      // Away for longer than anybody waits; half of the time everything on it is gone, too.
      this.#life++;
      if (fleet.happens(0.5)) this.#killAll();
      await this.#fleet.pause(options.heartbeatMs * 20);
    }
    const [any] = this.#containers.keys();
    if (any !== undefined && fleet.happens(chaos.crash)) this.#kill(any);
    if (this.#id === "" || fleet.happens(chaos.repeat)) await this.#register();
    if (this.#id === "") return;
    if (fleet.happens(chaos.stranger)) this.#addContainer("", "", `stranger-${++this.#strangers}`);
    const late = fleet.happens(chaos.late);
    const report = this.#report();
    if (late) void fleet.pause(options.heartbeatMs * 1.5).then(() => this.#send(report));
    else await this.#send(report);
  }

  async #register(): Promise<void> {
    const info = { dockerHostID: this.#machine, hostID: this.#id };
    const [report, life, askedAt] = [this.#report(), this.#life, ++this.#fleet.turns];
    const { status, json } = await this.#fleet.post("/host/register", { info, status: report }, this.#token);
    if (life !== this.#life) return;
    if (status === 401) [this.#id, this.#token] = ["", ""];
    if (status !== 201) return;
    [this.#id, this.#token] = [json.hostID as string, json.hostToken as string];
    this.#acknowledged(report, json.status as Orders);
    this.#act(json.status as Orders, askedAt);
  }

  #report(): Report {
    const containerStatus = [...this.#containers.values()].map(({ launchID, engineID, dockerContainerId }) => ({
      ...{ launchID, engineID, dockerContainerId },
    }));
    return { ...STATUS, containerStatus, numContainers: containerStatus.length };
  }

  async #send(report: Report): Promise<void> {
    // A late report may find that its host has been terminated meanwhile.
    if (this.#id === "") return;
    const [life, askedAt] = [this.#life, ++this.#fleet.turns];
    const { status, json } = await this.#fleet.post(`/host/${this.#id}/updatestatus`, report, this.#token);
    if (status === 200) this.#acknowledged(report, json as Orders);
    if (life !== this.#life) return;
    if (status === 401) [this.#id, this.#token] = ["", ""];
    if (status !== 200 || this.#fleet.happens(this.#fleet.chaos.lost)) return;
    this.#act(json as Orders, askedAt);
  }

  /** Of a host that has failed, a report says nothing any more. */
  #acknowledged({ containerStatus }: Report, { mode }: Orders): void {
    if (mode === "terminate") return;
    for (const { launchID } of containerStatus) if (launchID !== "") this.#fleet.acknowledge(launchID);
  }

  #act(orders: Orders, askedAt: number): void {
    for (const { dockerContainerId } of orders.terminateContainer) this.#kill(dockerContainerId);
    if (orders.mode === "terminate") {
      // The machine goes; another one like it comes.
      this.#killAll();
      [this.#id, this.#token] = ["", ""];
      return;
    }
    for (const { launchId, engineId } of orders.launchContainer) {
      const runs = [...this.#containers.values()].some(({ launchID }) => launchID === launchId);
      if (runs || this.#fleet.stopped) continue;
      this.#fleet.tell(launchId, `started by ${this.#machine} as ${this.#id}`);
      this.#fleet.starts.set(launchId, (this.#fleet.starts.get(launchId) ?? 0) + 1);
      if ((this.#fleet.acknowledged.get(launchId) ?? Infinity) < askedAt) this.#fleet.startedAgain.push(launchId);
      this.#addContainer(launchId, engineId, `container-${launchId}`);
    }
  }

  #addContainer(launchID: string, engineID: string, dockerContainerId: string): void {
    const container: Container = { launchID, engineID, dockerContainerId, instance: undefined };
    this.#containers.set(dockerContainerId, container);
    if (launchID === "") return;
    const ended = (): void => {
      this.#fleet.tell(launchID, "ended of its own");
      this.#containers.delete(dockerContainerId);
    };
    container.instance = new SimulatedInstance(this.#fleet, { launchID, engineID, hostID: this.#id }, ended);
    void container.instance.run();
  }

  #kill(id: string): void {
    const container = this.#containers.get(id);
    if (container !== undefined) this.#fleet.tell(container.launchID, "killed");
    container?.instance?.kill();
    this.#containers.delete(id);
  }

  #killAll(): void {
    for (const id of [...this.#containers.keys()]) this.#kill(id);
  }
}

/** One engine instance: registers, then works until it is told to terminate or killed. */
class SimulatedInstance {
  readonly #fleet: SimulatedFleet;
  readonly #launch: { readonly launchID: string; readonly engineID: string; readonly hostID: string };
  readonly #ended: () => void;
  #killed = false;

  constructor(
    fleet: SimulatedFleet,
    launch: { launchID: string; engineID: string; hostID: string },
    ended: () => void,
  ) {
    this.#fleet = fleet;
    this.#launch = launch;
    this.#ended = ended;
  }

  kill(): void {
    this.#killed = true;
  }

  get #alive(): boolean {
    return !this.#killed && !this.#fleet.stopped;
  }

  async run(): Promise<void> {
    const registered = await this.#register();
    if (registered !== undefined) {
      this.#fleet.registered++;
      await this.#work(registered.id, registered.token);
    }
    if (!this.#killed) this.#ended();
  }

  async #register(): Promise<{ id: string; token: string } | undefined> {
    while (this.#alive) {
      const { status, json } = await this.#fleet.post("/engine/instance/register", this.#launch);
      this.#fleet.tell(this.#launch.launchID, `its instance registers: ${status} ${json?.action ?? ""}`);
      if (status === 200 && json.action === "terminate") return undefined;
      if (status === 200) this.#fleet.acknowledge(this.#launch.launchID);
      if (status === 200) return { id: json.engineInstanceID as string, token: json.engineInstanceToken as string };
      // Somebody took the registration and the answer was lost: this container is of no use any more.
      if (status === 409) return undefined;
      await this.#fleet.pause(this.#fleet.options.pollMs);
    }
    return undefined;
  }

  async #work(id: string, token: string): Promise<void> {
    let statuses: { internalTaskID: string; taskStatus: string; taskOutput: string }[] = [];
    while (this.#alive) {
      for (const { internalTaskID, taskOutput } of statuses)
        this.#fleet.sent.set(internalTaskID, (this.#fleet.sent.get(internalTaskID) ?? new Set()).add(taskOutput));
      const reply = await this.#fleet.post(`/engine/${id}/getwork`, { taskStatuses: statuses }, token);
      const lost = this.#fleet.happens(this.#fleet.chaos.lost);
      if (reply.status === 401 || reply.status === 404) return;
      if (reply.status !== 200 || lost) {
        await this.#fleet.pause(this.#fleet.options.pollMs / 4);
        continue;
      }
      statuses = [];
      const { action, workItem } = reply.json.result as { action: string; workItem: { internalTaskID: string }[] };
      if (action === "terminate") return;
      if (action === "wait") await this.#fleet.pause(this.#fleet.options.pollMs * (0.5 + this.#fleet.random.next()));
      else {
        await this.#fleet.pause(WORK_MS * (0.5 + this.#fleet.random.next()));
        statuses = workItem.map(({ internalTaskID }) => ({ internalTaskID, taskStatus: "complete", taskOutput: id }));
      }
    }
  }
}
