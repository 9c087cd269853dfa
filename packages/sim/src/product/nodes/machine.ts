import { type ClusterNetworkState, type StoredAllocation, targetsOf, type WantedSetup } from "@steppe/client";
import type { TaskConfig } from "@steppe/drivers";
import type { Random } from "@steppe/shared";
import { type CSIVolumeUse, rangeContains } from "@steppe/structs";

import { SimulatedProcess } from "../../process.js";
import type { World } from "../../world.js";
import type { Story } from "../story/story.js";
import { Application, MAIN_TASK } from "./application.js";
import type { Kernel } from "./driver.js";
import { SimulatedEngine } from "./engine.js";
import { PULL_MS_MAX, SimulatedImageStore } from "./image-store.js";
import { AMPLE_MEMORY_MB, type NodeSettings } from "./node-row.js";
import { SimulatedWatchdog } from "./watchdog.js";

/** By bug. A Compose service with the late one has been healthy for a second or two. */
const CRASH_AFTER_MS: Readonly<Record<string, number>> = { crash: 400, "late-crash": 4800 };
const SIGKILL = 9;

/** Probes are not simulated, so a machine sends calls only to its own lost copies. */
const deadTargetsOf = ({ layout }: WantedSetup): string[] =>
  [...layout.groups.values()]
    .flat()
    .flatMap(({ LostTargets = [] }) => LostTargets.filter((address) => !rangeContains(layout.subnet, address)));

export interface AppliedNetwork extends WantedSetup {
  readonly targets: ReadonlyMap<string, readonly string[]>;
}

/** Watches the applications of all machines. */
export interface ApplicationObserver {
  /** Called before the application is among its machine's. */
  onLaunch(application: Application, machine: Machine): void;
  /** Called before the agent's kill signal takes effect. */
  onTerminate(application: Application, machine: Machine): void;
  /** Called before an application may stop serving. */
  beforeChange(): void;
}

/** The operating system and the disk of one node. Its agent comes and goes. */
export class Machine implements Kernel {
  readonly name: string;
  readonly address: string;
  readonly random: Random;
  readonly applications: Application[] = [];
  /** It stays away through a reboot. */
  readonly engine = new SimulatedEngine();
  readonly images = new SimulatedImageStore(() => this.random.next() * PULL_MS_MAX);
  readonly watchdog = new SimulatedWatchdog(this, () => this.#world.nowMs);
  /** The data directory. */
  settings: NodeSettings;
  readonly journal = new Map<string, StoredAllocation>();
  /** The allocations that an agent has removed from the journal. After a restore, the servers may assign them again. */
  readonly collected = new Set<string>();
  /** The rendered file of each allocation. */
  readonly files = new Map<string, string>();
  /** The ephemeral disks, by allocation. Each holds the ID of the allocation that has last written to it. */
  readonly disks = new Map<string, string>();
  /** The journal of CSI mounts, by allocation. */
  readonly volumeUses = new Map<string, CSIVolumeUse>();
  /** On the disk: the Raft clusters that a recovery has ended. */
  formerClusters: readonly string[] = [];
  /** On the disk: the agent's copy of the cluster network, and the allocations' addresses in it. */
  storedClusterNetwork: ClusterNetworkState | undefined;
  readonly addresses = new Map<string, string>();
  /** These three are in memory. The first stands for the kernel's routes and firewall rules. */
  clusterNetwork: AppliedNetwork | undefined;
  readonly records = new Map<string, string>();
  readonly mounted = new Set<string>();
  /** Which process has last set the cluster network up. */
  networkWriter: "agent" | "standby" = "agent";
  /** What the standby has left, and what the agent has made of it. A promise checks and clears it. */
  takeover: { readonly before: AppliedNetwork; readonly after: AppliedNetwork } | undefined;
  /** When the shutdown began that is under way. */
  shutdownMs: number | undefined;
  isCutOff = false;
  /** How often it was cut off. Only the last time decides when it is back. */
  cutOffs = 0;
  /** When its agents have got a response to a heartbeat or a registration, and when the last of them started. */
  readonly contactsMs: number[] = [];
  agentStartedMs = 0;
  /** The timers of the applications; undefined while the machine is off. */
  #boot: SimulatedProcess | undefined;
  /** How many of the applications are of earlier boots. */
  #forgotten = 0;
  #journalFrom = 0;
  readonly #world: World;
  readonly #story: Story;
  readonly #observer: ApplicationObserver;

  constructor(number: number, world: World, story: Story, observer: ApplicationObserver) {
    this.name = `n${number}`;
    this.address = `10.0.1.${number}`;
    this.random = world.randomFor(`machine ${number}`);
    this.#world = world;
    this.#story = story;
    this.#observer = observer;
    this.settings = this.#newSettings();
  }

  get isOn(): boolean {
    return this.#boot !== undefined;
  }

  /** The main tasks that run. */
  get running(): Application[] {
    return this.applications.filter(({ isRunning, task }) => isRunning && task === MAIN_TASK);
  }

  get processes(): Application[] {
    return this.applications.filter(({ isRunning }) => isRunning);
  }

  newProcess(random = this.random): SimulatedProcess {
    return new SimulatedProcess(this.#world, { rate: 1, wallOffsetMs: 0 }, random);
  }

  setUpClusterNetwork(wanted: WantedSetup, writer: Machine["networkWriter"]): void {
    const [before, after] = [this.clusterNetwork, { ...wanted, targets: targetsOf(wanted, deadTargetsOf(wanted)) }];
    if (before && this.networkWriter === "standby" && writer === "agent") this.takeover = { before, after };
    this.networkWriter = writer;
    this.clusterNetwork = after;
  }

  powerOn(): void {
    this.#boot ??= this.newProcess();
  }

  powerOff(): void {
    this.#observer.beforeChange();
    this.#boot?.kill();
    this.watchdog.exit();
    this.#boot = this.shutdownMs = undefined;
    for (const application of this.processes) application.end(137, SIGKILL);
    this.#forgotten = this.applications.length;
    this.clusterNetwork = undefined;
    this.records.clear();
    this.mounted.clear();
    for (const [id, entry] of this.journal) this.journal.set(id, { ...entry, doubt: "reboot" });
  }

  stopEngine(): void {
    this.#observer.beforeChange();
    this.engine.stop();
    for (const application of this.processes) application.endWithEngine();
  }

  /** With it goes the proof that a task has finished. */
  loseJournal(): void {
    this.journal.clear();
    this.#journalFrom = this.applications.length;
  }

  /** Whether an agent can know how the application has ended. */
  hasRecordOf(application: Application): boolean {
    if (this.collected.has(application.allocationId)) return false;
    return this.applications.indexOf(application) >= Math.max(this.#forgotten, this.#journalFrom);
  }

  /** Replaces the disk of a machine that is off, which makes it another node. */
  eraseDisk(): void {
    for (const stored of [this.journal, this.files, this.disks, this.volumeUses, this.addresses]) stored.clear();
    this.storedClusterNetwork = undefined;
    const { memoryMB, outsider, hasDocker } = this.settings;
    this.settings = { ...this.#newSettings(), memoryMB, outsider, hasDocker };
  }

  launch(task: TaskConfig): Application {
    const application = new Application(
      task,
      this.files.get(task.allocationId),
      this.settings.id,
      () => this.#world.nowMs,
    );
    const value = application.value === undefined ? "" : `, value ${application.value}`;
    this.#tell(application, `starts (release ${application.release}${value})`);
    this.#observer.onLaunch(application, this);
    this.applications.push(application);
    if (application.task === MAIN_TASK) this.disks.set(task.allocationId, task.allocationId);
    this.#boot?.after(application.milliseconds("WARM_UP_MS"), () => (application.isWarm = true));
    const runMs = application.milliseconds("RUN_MS");
    const crashMs = CRASH_AFTER_MS[application.env["BUG"] ?? ""];
    if (crashMs !== undefined) this.#boot?.after(crashMs, () => this.crash(application));
    else if (runMs > 0) this.#boot?.after(runMs, () => this.#finish(application));
    return application;
  }

  terminate(application: Application, timeoutMs: number): void {
    if (!application.isRunning) return;
    if (!application.isStopping) this.#tell(application, "is stopped");
    this.#observer.beforeChange();
    this.#observer.onTerminate(application, this);
    application.isStopping = true;
    application.isInterrupted = this.shutdownMs !== undefined;
    const end = (): void => (application.isInterrupted ? application.end(0) : application.end(130, 2));
    this.#boot?.after(Math.min(timeoutMs, application.milliseconds("STOP_MS")), end);
  }

  remembers(application: Application): boolean {
    return this.applications.indexOf(application) >= this.#forgotten;
  }

  crash(application: Application): void {
    if (!application.isRunning) return;
    this.#observer.beforeChange();
    this.#tell(application, "crashes");
    application.end(1);
  }

  sicken(application: Application, durationMs: number): void {
    this.#observer.beforeChange();
    this.#tell(application, `fails its check for ${(durationMs / 1000).toFixed(0)} s`);
    application.isSick = true;
    this.#boot?.after(durationMs, () => (application.isSick = false));
  }

  /** Kills the applications that an agent has no record of. */
  killUnknown(isKnown: (allocationId: string, task: string) => boolean): void {
    this.#observer.beforeChange();
    for (const application of this.processes.filter(({ allocationId, task }) => !isKnown(allocationId, task))) {
      this.#tell(application, "is killed, because its agent has no record of it");
      application.end(137, SIGKILL);
    }
  }

  #finish(application: Application): void {
    if (!application.isRunning || application.isStopping) return;
    this.#tell(application, "finishes");
    application.end(0);
  }

  #tell({ name, allocationId, jobID, task }: Application, text: string): void {
    const line = `  ${name} ${allocationId.slice(0, 4)} on ${this.name}`;
    if (task === MAIN_TASK) this.#story.tell(`${line} ${text}`, jobID);
    else this.#world.trace(`${line}: task ${task} ${text}`);
  }

  #newSettings(): NodeSettings {
    return {
      id: this.random.uuid(),
      secret: this.random.uuid(),
      meta: {},
      memoryMB: AMPLE_MEMORY_MB,
      isDiskLow: false,
      hostVolumes: new Map(),
    };
  }
}
