import type { Acme } from "@steppe/access";
import { type Member, versionRefusal } from "@steppe/peers";
import { errorMessage, must, SteppeError } from "@steppe/shared";
import { type Change, type CommandName, LOG_VERSION, type StateStore } from "@steppe/state";

import { Checker } from "../../checker.js";
import type { Faults } from "../../faults.js";
import { Network } from "../../network.js";
import { Operator } from "../../operator.js";
import { type Environment, type OpenedServer, SimulatedServer } from "../../server.js";
import type { World } from "../../world.js";
import type { Story } from "../story/story.js";
import type { SimulatedAuthority } from "./authority.js";
import { newServerKeys } from "./keys.js";
import { httpAddressOf, REGION } from "./server-context.js";
import { type Installation, ProductServer, type Surroundings } from "./server-program.js";

const HASH_EVERY = 128;
const AUTHORITY_DELAY_MAX_MS = 200;
const AUTHORITY_LOSS = 0.02;
/** Releases of a lower log version know no data format but 2. */
export const FORMAT_3_LOG_VERSION = 6;

export interface ServersOptions {
  readonly world: World;
  readonly faults: Faults;
  readonly story: Story;
  /** The log version that the first servers have. */
  readonly logVersion: number;
  readonly nodeAgents: Surroundings["nodeAgents"];
  readonly authority: SimulatedAuthority;
  readonly backups?: { forServer(process: OpenedServer["process"]): Surroundings["backups"] } | undefined;
  /** Set if there are other regions. */
  readonly region?: { readonly name: string; forServer(process: OpenedServer["process"]): Surroundings["region"] };
  /** Set if the servers record problems and send alerts. */
  readonly receiver?: { clientFor(process: OpenedServer["process"]): Surroundings["sendAlertRequest"] };
  readonly hasFastCollector: boolean;
  readonly hasStoredImages?: boolean;
  /** Called once for each committed entry. `changes` is undefined if the whole state was replaced. */
  readonly onCommit: (state: StateStore, changes: readonly Change[] | undefined) => void;
}

/** The servers of the region, with what gossip and the hello frames would tell each about the others. */
export class Servers {
  readonly environment: Environment;
  readonly operator: Operator;
  /** The commands that were proposed and applied. */
  readonly commands = new Set<CommandName>();
  /** Faults that wait for the next proposal of a command. */
  readonly atNextProposal = new Map<CommandName, (leader: SimulatedServer, payload: unknown) => void>();
  /** Servers that a recovery with a peers file has left out. They serve no requests. */
  readonly leftOut: SimulatedServer[] = [];
  #members: SimulatedServer[] = [];
  readonly #options: ServersOptions;
  readonly #installations = new Map<SimulatedServer, Installation>();
  readonly #programs = new Map<SimulatedServer, ProductServer>();
  /** Servers that have applied an entry after which all servers were of the newest release. */
  readonly #upgradedForGood = new Set<SimulatedServer>();
  #committedIndex = 0;

  constructor(options: ServersOptions) {
    const { world, faults } = options;
    this.#options = options;
    this.environment = {
      world,
      faults,
      network: new Network(world, faults),
      checker: new Checker(faults.options.servers, HASH_EVERY),
      servers: () => this.#members,
      loadProgram: (server, opened) => this.#load(server, opened),
    };
    for (let n = 1; n <= faults.options.servers; n++) this.#add(new SimulatedServer(n, this.environment));
    for (const installation of this.#installations.values()) installation.logVersion = options.logVersion;
    this.operator = new Operator(this.environment, (server) => this.#add(server));
  }

  get region(): string {
    return this.#options.region?.name ?? REGION;
  }

  get all(): SimulatedServer[] {
    return this.#members.filter(({ retired }) => !retired);
  }

  get leader(): SimulatedServer | undefined {
    const leaders = this.all.filter(({ driver }) => driver?.isLeader());
    return leaders.sort((a, b) => (b.driver?.term() ?? 0) - (a.driver?.term() ?? 0))[0];
  }

  at(httpAddress: string): SimulatedServer | undefined {
    return this.#members.find(({ address }) => httpAddressOf(address) === httpAddress);
  }

  installationOf(server: SimulatedServer): Installation {
    return must(this.#installations.get(server), "every server has one");
  }

  /** Undefined unless the server is running. */
  programOf(server: SimulatedServer | undefined): ProductServer | undefined {
    const program = server && this.#programs.get(server);
    return program?.opened.process.alive ? program : undefined;
  }

  /** Whether the server runs, is a voter, and could go on alone. */
  hasRootKey(server: SimulatedServer): boolean {
    const context = this.programOf(server)?.parts?.context;
    const isVoter = context?.raft.configuration().some(({ id, voter }) => voter && id === server.address.id) === true;
    return isVoter && context.keyring.hasActive() && context.keyring.canOpen(context.keyring.active());
  }

  /** Whether `to` runs, and the network carries messages to it. */
  reaches(from: SimulatedServer, to: SimulatedServer): boolean {
    return to.alive && !this.environment.network.isCut(from.raftId, to.raftId);
  }

  observe(): void {
    for (const server of this.#members) server.observe();
  }

  /** Continues with one server, which must be stopped. The others keep their data, and may start again. */
  leaveOutAllBut(survivor: SimulatedServer): void {
    this.leftOut.push(...this.all.filter((server) => server !== survivor));
    this.#members = [survivor];
    survivor.checker = this.environment.checker = new Checker(0, HASH_EVERY);
    this.installationOf(survivor).hasPeersFile = true;
    this.#committedIndex = Infinity;
  }

  #acmeOf({ name }: SimulatedServer, { process }: OpenedServer): Acme {
    const { world, authority, faults } = this.#options;
    const random = world.randomFor(`authority ${name} ${world.steps}`);
    return authority.client(async () => {
      await process.sleep(random.next() * AUTHORITY_DELAY_MAX_MS);
      if (!faults.quiet && random.next() < AUTHORITY_LOSS) throw new Error("the connection was reset");
    });
  }

  #add(server: SimulatedServer): void {
    this.#members.push(server);
    const installation = { keys: newServerKeys(), logVersion: LOG_VERSION, dataFormat: 2, hasPeersFile: false };
    this.#installations.set(server, installation);
  }

  async #load(server: SimulatedServer, opened: OpenedServer): Promise<ProductServer | undefined> {
    const { world, story, nodeAgents } = this.#options;
    const installation = this.installationOf(server);
    if (installation.logVersion < FORMAT_3_LOG_VERSION) {
      if (installation.dataFormat > 2) return void story.tell(`${server.name} refuses its data directory`);
      if (this.#upgradedForGood.has(server))
        story.broken("no release misreads newer data", `an older release has opened the data of ${server.name}`);
    }
    const program: ProductServer = new ProductServer(server, opened, installation, {
      network: this.environment.network,
      random: world.randomFor(`handlers ${server.name} ${world.steps}`),
      nodeAgents,
      hasFastCollector: this.#options.hasFastCollector,
      hasStoredImages: this.#options.hasStoredImages,
      backups: this.#options.backups?.forServer(opened.process),
      region: this.#options.region?.forServer(opened.process),
      sendAlertRequest: this.#options.receiver?.clientFor(opened.process),
      acme: this.#acmeOf(server, opened),
      members: {
        members: () => this.all.map((other) => this.#memberOf(other, server)),
        self: () => this.#memberOf(server, server),
        conflict: () => undefined,
        logVersionOf: (id) => this.#logVersionOf(this.all.find(({ address }) => address.id === id)),
      },
      accepts: (peer) => this.#accepts(server, program, peer),
      onPropose: (name, payload) => this.#proposing(server, name, payload),
      onApplied: (name, isIndexNew) => {
        this.commands.add(name);
        if (!isIndexNew) story.broken("indexes only grow", `${server.name} answers ${name} with an index of the past`);
      },
    });
    this.#programs.set(server, program);
    const { state } = opened;
    state.subscribe((changes) => this.#applied(server, state, changes));
    state.onRestore(() => this.#applied(server, state, undefined));
    // The recovery makes empty entries of the membership changes that are not known to be committed.
    if (installation.hasPeersFile) server.checker.forgetEntries();
    try {
      await program.openDisk();
    } catch (error) {
      if (!(error instanceof SteppeError && error.code === "stateUnavailable")) throw error;
      return void world.trace(`${server.name} exits: ${errorMessage(error)}`);
    }
    if (this.#committedIndex === Infinity && this.#members.includes(server)) {
      this.#committedIndex = state.appliedIndex;
      this.#options.onCommit(state, undefined);
    }
    return program;
  }

  #proposing(server: SimulatedServer, name: CommandName, payload: unknown): void {
    const act = this.atNextProposal.get(name);
    this.atNextProposal.delete(name);
    act?.(server, payload);
  }

  #applied(server: SimulatedServer, state: StateStore, changes: readonly Change[] | undefined): void {
    const { appliedIndex } = state;
    if (changes?.some(({ table }) => table === "meta") && isAllUpgraded(state)) this.#upgradedForGood.add(server);
    if (appliedIndex <= this.#committedIndex || !this.#members.includes(server)) return;
    this.#committedIndex = appliedIndex;
    this.#options.onCommit(state, changes);
  }

  /** Gossip reports the release that has last run. */
  #logVersionOf(server: SimulatedServer | undefined): number | undefined {
    return server && (this.#programs.get(server) ?? this.installationOf(server)).logVersion;
  }

  #accepts(server: SimulatedServer, own: ProductServer, peerId: number): boolean {
    const peer = [...this.#members, ...this.leftOut].find(({ raftId }) => raftId === peerId);
    const other = peer && this.#programs.get(peer);
    if (!peer || !other) return true;
    if (own.cluster !== "" && other.cluster !== "" && own.cluster !== other.cluster) return false;
    const refusal = versionRefusal(own.opened.state, { named: other.logVersion, gossiped: other.logVersion });
    if (refusal !== undefined) return false;
    const { story } = this.#options;
    if (own.cluster !== "" && other.cluster !== "" && this.leftOut.includes(peer) !== this.leftOut.includes(server))
      story.broken("one history", `${server.name} and ${peer.name} exchange entries, although a recovery parted them`);
    if (other.logVersion < FORMAT_3_LOG_VERSION && isAllUpgraded(own.opened.state))
      story.broken("no release misreads newer data", `${server.name} sends entries to ${peer.name}, which went back`);
    return true;
  }

  #memberOf(server: SimulatedServer, viewer: SimulatedServer): Member {
    // Only the simulation of alerts has partitions that outlast gossip's timeout.
    const isAlive = this.#options.receiver ? this.reaches(viewer, server) : server.alive;
    const { id, name, address } = server.address;
    return {
      id,
      name: `${name}.${this.region}`,
      region: this.region,
      datacenter: "dc1",
      build: "simulated",
      expect: 0,
      serfAddress: address,
      rpcAddress: address,
      httpAddress: httpAddressOf(server.address),
      bootstrapped: true,
      incarnation: 1,
      left: false,
      lastSeenMs: 0,
      sealingKey: this.installationOf(server).keys.publicKey,
      status: isAlive ? "alive" : "failed",
    };
  }
}

/** Reads the row itself, so that it does not depend on the code that it checks. */
export function isAllUpgraded(state: Pick<StateStore, "get">): boolean {
  const versions = Object.values((state.get("meta", "log-versions")?.Value ?? { none: 1 }) as Record<string, number>);
  return versions.every((version) => version >= FORMAT_3_LOG_VERSION);
}
