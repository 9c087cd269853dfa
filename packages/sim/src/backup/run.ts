// One operation on a database's volume, with one fault at one of its steps.
import { restoreOpenArchive } from "@steppe/backup";
import { errorMessage, inBackground, must, NS_PER_SECOND } from "@steppe/shared";
import { jobKey } from "@steppe/state";
import { BACKUP_STEPS, type BackupSet, type BackupStart } from "@steppe/structs";

import { SimulatedProcess } from "../process.js";
import { newServerKeys } from "../product/cluster/keys.js";
import { MAIN_TASK } from "../product/nodes/application.js";
import type { Machine } from "../product/nodes/machine.js";
import { Site } from "../releases/site.js";
import type { Violation } from "../violation.js";
import { World } from "../world.js";
import { DataModel } from "./model.js";
import { SimulatedStorage } from "./storage.js";

const TICK_MS = 250;
const LIMIT_MS = 400_000;
const RUN_MAX_MS = 3_600_000;

const OPERATIONS = {
  backup: { Kind: "backup" },
  verify: { Kind: "verify", Node: "n2" },
  move: { Kind: "move", Node: "n2" },
  "restore in place": { Kind: "restore" },
  "restore elsewhere": { Kind: "restore", Node: "n2" },
  "restore from a dead node": { Kind: "restore", Node: "n2", OldNodeIsOff: true },
  "restore from a cut-off node": { Kind: "restore", Node: "n2", OldNodeIsOff: true },
  "restore from a node that is not off": { Kind: "restore", Node: "n2", OldNodeIsOff: true },
} as const;
/** The team is wrong about the machine, so the servers must notice that it still runs the database. */
const WRONG_CLAIM = "restore from a node that is not off";

const FAULTS = [
  "none",
  "leader",
  "source agent",
  "target agent",
  "source power",
  "target power",
  "source network",
  "store",
  "cancel",
  "older state",
] as const;

export interface BackupScript {
  readonly operation: keyof typeof OPERATIONS;
  /** `end` is after the last step. */
  readonly step: string;
  readonly fault: (typeof FAULTS)[number];
}

/** Each fault at each step of each operation. */
export const BACKUP_SCRIPTS: readonly BackupScript[] = Object.entries(OPERATIONS).flatMap(([operation, request]) =>
  [...BACKUP_STEPS[request.Kind], "end"].flatMap((step) =>
    FAULTS.filter((fault) => (step === "end" ? ["none", "older state"].includes(fault) : fault !== "none"))
      .filter((fault) => operation !== WRONG_CLAIM || fault === "source agent")
      .filter((fault) => operation === WRONG_CLAIM || !("OldNodeIsOff" in request && fault.startsWith("source")))
      .map((fault) => ({ operation: operation as BackupScript["operation"], step, fault })),
  ),
);

/** The seed chooses the kind of job, and the fault's moment and length. A broken promise is returned, not thrown. */
export async function simulateBackup(
  script: BackupScript,
  seed: number,
): Promise<{ violation: Violation | undefined; story: readonly string[]; commands: ReadonlySet<string> }> {
  const world = new World(seed);
  const clock = new SimulatedProcess(world, { rate: 1, wallOffsetMs: 0 }, world.randomFor("thread")).clock();
  return await world.withSystemClock(clock, async () => {
    const team = new Team(world, script);
    const violation = await world.play(team.play(), RUN_MAX_MS, () => team.site.servers.observe());
    return { violation, story: team.site.story.linesFor(violation), commands: team.site.servers.commands };
  });
}

class Team {
  readonly site: Site;
  readonly #storage: SimulatedStorage;
  readonly #model: DataModel;
  readonly #source: Machine;
  readonly #target: Machine;
  readonly #chance: () => number;
  #onCommit = (): void => undefined;
  #olderState: { index: number; chunks: Buffer[] } | undefined;

  constructor(
    world: World,
    private readonly script: BackupScript,
  ) {
    const random = world.randomFor("backups");
    this.#chance = () => random.next();
    this.#storage = new SimulatedStorage(world);
    this.#model = new DataModel(this.#storage.contents, () => this.site.story);
    const observer = { onLaunch: this.#model.onLaunch.bind(this.#model), onCommit: () => this.#onCommit() };
    this.site = new Site(world, script.fault === "leader" ? 3 : 1, observer, this.#storage);
    this.#source = this.site.storageMachine;
    this.#target = must(this.site.nodes.machines[1], "there are two nodes");
  }

  get #row(): BackupSet | undefined {
    return this.site.view.get("backupSets", jobKey("default", "db"));
  }

  async play(): Promise<void> {
    const { site, script } = this;
    const request = OPERATIONS[script.operation];
    await this.#prepare();
    if (request.Kind === "restore")
      this.#model.restorable = this.#storage.writesIn(this.#row?.Saved[0]?.Snapshot ?? "");
    if ("OldNodeIsOff" in request && script.operation !== WRONG_CLAIM) await this.#loseSource();
    let fault: Promise<void> | undefined;
    this.#onCommit = () => {
      if (this.#row?.Operation?.Step === script.step) fault ??= this.#fault();
    };
    const error = await this.#operate(request);
    await (fault ??= this.#fault());
    if (error !== "" && ["none", "leader"].includes(script.fault))
      site.story.broken("an operation outlasts its leader", error);
    const isSwitched = error === "" && (request.Kind === "restore" || request.Kind === "move");
    const place = "Node" in request ? this.#target : this.#source;
    if (isSwitched)
      await this.#require(
        "a success has its effect",
        () => this.#model.volumes.length === 2 && place.running.length === 1,
      );
    this.#source.isCutOff = false;
    if (!this.#source.isOn) site.nodes.boot(this.#source);
    await this.#settle();
    [this.#model.restorable, this.#model.abandonedNode] = [undefined, undefined];
    const Node = (this.#source.running.length > 0 ? this.#target : this.#source).name;
    for (const next of [{ Kind: "backup" }, { Kind: "move", Node }]) await this.#succeed(next);
    await this.#settle();
  }

  async #prepare(): Promise<void> {
    const { site } = this;
    await site.start();
    inBackground(this.#write());
    await site.createVolume("data", this.#source);
    await site.request("PUT", "/v1/jobs", { Job: databaseJob(this.#source, this.#chance() < 0.6) });
    await site.request("PUT", "/v1/backup/settings", {
      Repository: "/backups",
      Seed: "s".repeat(32),
      PublicKey: newServerKeys().publicKey,
    });
    await this.#settle();
    await this.#succeed({ Kind: "backup" });
    await site.sleep(2000);
    const chunks = this.#leaderContext().state.snapshotChunks();
    this.#olderState = { index: chunks.index, chunks: [] };
    for await (const chunk of chunks) this.#olderState.chunks.push(Buffer.from(chunk));
  }

  async #write(): Promise<never> {
    for (;;) {
      await this.site.sleep(TICK_MS);
      this.#model.onTick(this.site.processes);
    }
  }

  async #loseSource(): Promise<void> {
    this.#model.abandonedNode = this.#source.name;
    if (this.script.operation === "restore from a dead node") this.site.nodes.powerOff(this.#source);
    else this.#source.isCutOff = true;
    await this.site.sleep(30_000 * this.#chance());
  }

  /** Resolves with the operation's error. */
  async #operate(request: object): Promise<string> {
    const { site } = this;
    site.story.tell(`$ ${JSON.stringify(request)}`);
    const before = this.#row?.Results[0]?.ID;
    // The response can be lost with the leader.
    const started = await site
      .request<BackupStart>("PUT", "/v1/backup/operation", { Name: "db", ...request })
      .catch(errorMessage);
    const id = typeof started === "string" ? (this.#row?.Operation ?? this.#row?.Results[0])?.ID : started.ID;
    if (typeof started === "string" && id === before) return started;
    const result = () => this.#row?.Results.find(({ ID }) => ID === id);
    await this.#require("an operation ends", () => result() !== undefined);
    site.story.tell(`  it ends: ${result()?.Error || "success"}`);
    return result()?.Error ?? "";
  }

  async #succeed(request: object): Promise<void> {
    const error = await this.#operate(request);
    if (error !== "") this.site.story.broken("the next run works", error);
  }

  async #require(promise: string, condition: () => boolean): Promise<void> {
    if (await this.site.until(condition, LIMIT_MS)) return;
    const volumes = [...this.site.view.scan("hostVolumes")].map(({ Name, State }) => `${Name} is ${State}`);
    this.site.story.broken(promise, `${this.site.processes.length} tasks run; ${volumes.join(", ")}`);
  }

  async #settle(): Promise<void> {
    const { site } = this;
    const isSettled = (): boolean =>
      site.processes.length === 1 &&
      site.processes.every(({ isServing }) => isServing) &&
      this.#storage.incoming.size === 0 &&
      site.nodes.machines.flatMap(({ settings }) => [...settings.hostVolumes]).length === 1 &&
      [...site.view.scan("nodes")].every(({ Status, SilentSince }) => Status === "ready" && !SilentSince) &&
      [...site.view.scan("hostVolumes")].every(({ State }) => State === "ready" || State === "retired");
    for (let round = 0; round < 2; round++) {
      await site.sleep(3000);
      await this.#require("the database runs again, and nothing is left over", isSettled);
    }
  }

  #leaderContext() {
    const { servers } = this.site;
    return must(servers.programOf(servers.leader)?.parts, "there is a leader").context;
  }

  async #fault(): Promise<void> {
    const { site } = this;
    const { fault } = this.script;
    await site.sleep(this.#chance() < 0.5 ? 0 : 1500 * this.#chance());
    site.story.tell(`the fault "${fault}" begins`);
    if (fault === "cancel") await site.request("DELETE", "/v1/backup/operation?name=db").catch(() => undefined);
    else if (fault === "older state") await this.#restoreOlderState();
    else if (fault !== "none") {
      const end = this.#begin(fault);
      const lengthMs = this.#chance() < 0.6 ? 4000 : 150_000 * this.#chance();
      // Only a long fault makes the node silent.
      await site.sleep(this.script.operation === WRONG_CLAIM ? 60_000 + lengthMs : lengthMs);
      end();
    }
  }

  /** Returns the function that ends the fault. */
  #begin(fault: string): () => unknown {
    const {
      nodes,
      servers: { leader },
    } = this.site;
    const machine = fault.startsWith("source") ? this.#source : this.#target;
    const faults: Record<string, [() => unknown, () => unknown]> = {
      leader: [() => leader?.crash("killed"), () => leader?.start()],
      agent: [() => nodes.killAgent(machine), () => nodes.startAgent(machine)],
      power: [() => nodes.powerOff(machine), () => nodes.boot(machine)],
      network: [() => (machine.isCutOff = true), () => (machine.isCutOff = false)],
      store: [() => (this.#storage.isUp = false), () => (this.#storage.isUp = true)],
    };
    const [begin, end] = must(faults[fault.split(" ").at(-1) ?? ""], "each fault has a row");
    begin();
    return end;
  }

  async #restoreOlderState(): Promise<void> {
    const { site } = this;
    const { index, chunks } = must(this.#olderState, "the state was saved");
    async function* state(): AsyncGenerator<Buffer> {
      await site.sleep(5);
      yield* chunks;
    }
    const archive = { metadata: { Index: index, Size: Buffer.concat(chunks).length }, state };
    await restoreOpenArchive(this.#leaderContext(), "restore", archive, { keys: [], force: false });
  }
}

/** A Compose project is pinned to its node, and waits a day for it. A job file has a sticky volume. */
function databaseJob({ settings }: Machine, isPinned: boolean): object {
  const task = {
    Name: MAIN_TASK,
    Driver: "raw_exec",
    Config: { command: "application" },
    Env: { STOP_MS: "1500" },
    VolumeMounts: [{ Volume: "data", Destination: "/data" }],
  };
  const data = {
    Name: "data",
    Type: "host",
    Source: "data",
    AccessMode: "single-node-single-writer",
    Sticky: !isPinned,
  };
  const pin = {
    Constraints: [{ LTarget: "${node.unique.id}", Operand: "=", RTarget: settings.id }],
    Disconnect: { LostAfter: 86_400 * NS_PER_SECOND, Reconcile: "keep_original" },
  };
  return {
    ID: "db",
    Datacenters: ["*"],
    TaskGroups: [{ Name: "db", Volumes: { data }, Tasks: [task], ...(isPinned && pin) }],
  };
}
