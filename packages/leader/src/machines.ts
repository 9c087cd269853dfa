import {
  isRotationDue,
  machineAuthorityOf,
  machineErrors,
  newToken,
  requireManagedTls,
  withNewRoot,
} from "@steppe/access";
import type { ServerContext } from "@steppe/server-context";
import { ACL_BOOTSTRAP_KEY, type Change, copiedBootstrapIndex, type ReadView } from "@steppe/state";
import { type Machine, MACHINE_ATTRIBUTE, MachineRole, type Node, TokenType } from "@steppe/structs";

import { type LoopQueue, type Pace, type Reconciler, TICK } from "./loops/leader-loop.js";
import { nodeEvaluations } from "./nodes/node-evaluations.js";

/** The time that a running ephemeral machine has to register again after its node was purged. */
const ABSENCE_MS = 3_600_000;
/** An expired token stays this long, so that its holder is told why it is refused. */
const EXPIRED_TOKEN_MS = 7 * 86_400_000;
const ROWS_PER_COMMAND = 1000;

/**
 * Runs with `tls.managed`. Creates and rotates the certificate authority, gives each server its management token,
 * completes the removal of machines, and deletes expired join tokens and the ephemeral machines that are gone.
 */
export class MachineManager implements Reconciler {
  readonly name = "machines";
  readonly pace: Pace = { intervalMs: 5000 };
  readonly #context: ServerContext;
  /** Since when each ephemeral machine has had no node, by the monotonic clock. */
  #absentSinceMs = new Map<string, number>();

  constructor(context: ServerContext) {
    this.#context = context;
  }

  isNeeded(): boolean {
    return this.#context.keyring.hasActive();
  }

  start(queue: LoopQueue): void {
    queue.enqueue(TICK);
  }

  stop(): void {
    this.#absentSinceMs.clear();
  }

  observe(changes: readonly Change[], queue: LoopQueue): void {
    if (changes.some(({ table }) => table === "machines")) queue.enqueue(TICK);
  }

  async reconcile(): Promise<void> {
    const { state, clock } = this.#context;
    if (state.count("machines") === 0) await this.#addFirstServer();
    const nodes = nodesByMachine(state);
    for (const machine of [...state.scan("machines")]) {
      if (machine.Role === MachineRole.server)
        await (machine.Removed ? this.#dropServer(machine) : this.#ensureToken(machine));
      if (machine.Removed) for (const node of nodes.get(machine.ID) ?? []) await this.#purge(node);
    }
    await this.#collect();
    const authority = machineAuthorityOf(state);
    if (authority === undefined || isRotationDue(authority, clock.nowMs())) await rotateMachineAuthority(this.#context);
  }

  async #addFirstServer(): Promise<void> {
    const { config, members, clock, propose } = this.#context;
    const machine: Machine = {
      ID: config.id,
      Name: config.name,
      Role: MachineRole.server,
      Address: members.self().httpAddress.replace(/^\[|\]?:\d+$/g, ""),
      PublicKey: requireManagedTls(this.#context).publicKey,
      NodePool: "",
      Ephemeral: false,
      JoinTimeMs: Math.floor(clock.nowMs()),
      Removed: false,
      CreateIndex: 0,
      ModifyIndex: 0,
    };
    await propose("machineSet", { machine });
  }

  /** The token's accessor ID is the machine's ID. A token that an operator deletes comes back with a new secret. */
  async #ensureToken({ ID, Name }: Machine): Promise<void> {
    const { state, random, clock, propose } = this.#context;
    if (state.get("aclTokens", ID) !== undefined) return;
    const rights = { Type: TokenType.management, Policies: null, Roles: null, Global: false };
    const token = newToken(random, { AccessorID: ID, Name: `root on ${Name}`, ...rights }, clock.nowMs());
    // Otherwise any caller could bootstrap a cluster without `tls.managed` into which this state is restored.
    if (state.get("meta", ACL_BOOTSTRAP_KEY) === undefined)
      await propose("aclBootstrap", { token, resetIndex: copiedBootstrapIndex(state.scan("aclTokens")) });
    else await propose("aclTokenUpsert", { tokens: [token], checkIndex: 0 });
  }

  async #dropServer({ ID }: Machine): Promise<void> {
    const { state, raft, members, operations, agent, propose } = this.#context;
    if (state.get("aclTokens", ID) !== undefined) await propose("aclTokenDelete", { accessorIDs: [ID] });
    if (raft.configuration().some(({ id }) => id === ID)) await operations.removePeer(ID);
    // The member fails soon, because the servers refuse its certificate.
    for (const { id, name, status } of members.members())
      if (id === ID && status === "failed") agent.forceLeave(name, false);
  }

  async #purge(node: Node): Promise<void> {
    const evaluations = nodeEvaluations(this.#context, node);
    await this.#context.propose("nodeDelete", { nodeIDs: [node.ID], evaluations });
  }

  async #collect(): Promise<void> {
    const { state, clock, propose } = this.#context;
    const [nowMs, nodes] = [clock.nowMs(), nodesByMachine(state)];
    const idsOf = (rows: readonly { ID: string }[]): string[] => rows.slice(0, ROWS_PER_COMMAND).map(({ ID }) => ID);
    const absent = [...state.scan("machines")].filter(
      ({ ID, Ephemeral, Removed }) => Ephemeral && !Removed && !nodes.has(ID),
    );
    const sinceMs = (id: string): number => this.#absentSinceMs.get(id) ?? clock.monotonicMs();
    this.#absentSinceMs = new Map(absent.map(({ ID }) => [ID, sinceMs(ID)]));
    const machineIDs = idsOf(absent.filter(({ ID }) => clock.monotonicMs() - sinceMs(ID) > ABSENCE_MS));
    const tokenIDs = idsOf([...state.scan("joinTokens")].filter((row) => row.ExpiryTimeMs + EXPIRED_TOKEN_MS < nowMs));
    if (machineIDs.length + tokenIDs.length > 0) await propose("machinesCollect", { machineIDs, tokenIDs });
  }
}

/** The nodes, by the present ID of the machine that has registered them. A restore can bring back an earlier one. */
export function nodesByMachine(view: Pick<ReadView, "scan" | "get">): Map<string, Node[]> {
  const presentID = (id: string): string => {
    // An ephemeral machine's row is deleted, and its ID could be used again, which would close a circle.
    const seen = new Set<string>();
    for (let next: string | undefined = id; next && !seen.has(next); next = view.get("machines", next)?.SuccessorID)
      seen.add((id = next));
    return id;
  };
  return Map.groupBy(view.scan("nodes"), (node) => presentID(node.Attributes?.[MACHINE_ATTRIBUTE] ?? ""));
}

/** Makes a new root the active one, or creates the first. @throws `authorityChanged` */
export async function rotateMachineAuthority(context: ServerContext): Promise<void> {
  const { state, keyring, clock, logger, propose } = context;
  const { certificateTtlMs } = requireManagedTls(context);
  const authority = await withNewRoot(keyring, machineAuthorityOf(state), { nowMs: clock.nowMs(), certificateTtlMs });
  const { result: isStored } = await propose("machineAuthoritySet", { authority });
  if (!isStored) throw machineErrors.authorityChanged();
  logger.info("tls: the cluster's certificate authority has a new root", { root: authority.Roots[0]?.ID });
}
