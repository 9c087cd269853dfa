import * as path from "node:path";

import type { TaskNetwork } from "@steppe/drivers";
import { findPrograms } from "@steppe/linux";
import { BACKGROUND, Backoff, errorMessage, inBackground, KeyedMutex, Semaphore, type Timer } from "@steppe/shared";
import { type Allocation, type AssignedConfinement, clusterNetworkOf, NETWORK_ATTRIBUTES } from "@steppe/structs";

import { errors } from "../../errors/index.js";
import { reportFailure } from "../../fingerprint/failure-attribute.js";
import { NameServerConnection } from "../../name-server/connection.js";
import { NAME_SERVER_ADDRESS, NAME_SERVER_PORT } from "../../name-server/messages.js";
import { runProgram } from "../../network/run-program.js";
import type { AllocationContext } from "../hook.js";
import type { NodeContext } from "../node-context.js";
import type { NamedSetup } from "./cluster-membership.js";
import { forwardersOf } from "./resolver.js";

const SOCKET_DIRECTORY = "/run/steppe-names";
const RETRY = { minMs: 200, maxMs: 30_000 };
/** A network that is being removed or rebuilt fails fewer attempts than this. */
const FAILURES_TO_REPORT = 4;

interface Member {
  readonly context: AllocationContext;
  readonly network: TaskNetwork;
  isRedirected?: boolean;
  /** The attempts since the last success. */
  failures?: { readonly count: number; readonly reason: string } | undefined;
}

/** Keeps the name server's process running, and supplied with the names of each allocation that has containers. */
export class NameServer {
  /** By the ID of the allocation. */
  readonly #members = new Map<string, Member>();
  readonly #mutex = new KeyedMutex();
  /** A new name concerns all allocations of its namespace at once. */
  readonly #senders = new Semaphore(2);
  readonly #backoff: Backoff;
  #connection: Promise<NameServerConnection> | undefined;
  #retry: Timer | undefined;

  constructor(
    private readonly node: NodeContext,
    private readonly setup: NamedSetup,
  ) {
    this.#backoff = new Backoff({ ...RETRY, random: node.random });
    setup.onNewNames = () => this.#refreshAll();
  }

  /** Does nothing for a group without containers. A failure is thrown, and retried in the background. */
  async ensure(context: AllocationContext, network: TaskNetwork | undefined): Promise<void> {
    const { ID } = context.allocation;
    if (!network?.container) return;
    if (this.#members.get(ID)?.network.container !== network.container) this.#members.set(ID, { context, network });
    await this.#send(ID);
  }

  /** Resolves with whether the process has the allocation's present names. */
  refresh(id: string): Promise<boolean> {
    return this.#send(id).then(
      () => true,
      (error: unknown) => {
        const fields = { allocation: id, reason: errorMessage(error) };
        if (this.#members.has(id)) this.node.logger.warn("cannot update the containers' name server", fields);
        return false;
      },
    );
  }

  /** The process answers in the allocation's network until that is removed. */
  async forget(id: string): Promise<void> {
    if (!this.#members.delete(id)) return;
    this.#report();
    if (this.#members.size > 0) return;
    const connection = this.#connection;
    this.#retry?.clear();
    this.#connection = this.#retry = undefined;
    (await connection?.catch(() => undefined))?.close();
  }

  #refreshAll(): void {
    const results = Promise.all([...this.#members.keys()].map((id) => this.refresh(id)));
    inBackground(results.then((all) => all.every(Boolean) && this.#backoff.reset()));
  }

  #retryLater(): void {
    if (this.#members.size === 0) return;
    const retry = (): void => {
      this.#retry = undefined;
      this.#refreshAll();
    };
    this.#retry ??= this.node.clock.after(this.#backoff.nextMs(), retry, BACKGROUND);
  }

  async #send(id: string): Promise<void> {
    const member = this.#members.get(id);
    if (!member) return;
    try {
      await this.#mutex.run(id, () => this.#senders.run(() => this.#serve(id)));
      member.failures = undefined;
    } catch (error) {
      member.failures = { count: (member.failures?.count ?? 0) + 1, reason: errorMessage(error) };
      this.#retryLater();
      throw error;
    } finally {
      this.#report();
    }
  }

  #report(): void {
    const failed = [...this.#members.values()].find(({ failures }) => failures && failures.count >= FAILURES_TO_REPORT);
    reportFailure(this.node, NETWORK_ATTRIBUTES.nameServerFailure, failed?.failures?.reason);
  }

  async #serve(id: string): Promise<void> {
    const member = this.#members.get(id);
    if (!member) return;
    const connection = await this.#connect();
    const { file, enter } = member.network;
    const { allocation, group, networkStatus } = member.context;
    const { ConfinedFrom, Namespace, JobID }: Allocation & AssignedConfinement = allocation;
    const forwarders = await forwardersOf(networkStatus.DNS, ConfinedFrom !== undefined);
    const searchJob = clusterNetworkOf(group)?.SearchJob ?? "";
    const names = this.setup.namesFor({ namespace: Namespace, jobId: JobID, searchJob });
    await connection.serve({ file, enter, forwarders, names: names && [...names] });
    if (!member.isRedirected) await redirectQueries(enter);
    member.isRedirected = true;
  }

  #connect(): Promise<NameServerConnection> {
    if (this.#connection) return this.#connection;
    const onLost = (): void => {
      if (this.#connection === connection) this.#connection = undefined;
      this.#retryLater();
    };
    const connection = NameServerConnection.open(path.join(SOCKET_DIRECTORY, this.node.node().ID), onLost);
    connection.catch(onLost);
    return (this.#connection = connection);
  }
}

/** @throws `networkFailed` */
async function redirectQueries([program = "", ...args]: readonly string[]): Promise<void> {
  const tools = await findPrograms(["iptables"]);
  if (typeof tools === "string") throw errors.networkFailed({ reason: tools });
  for (const protocol of ["udp", "tcp"]) {
    const rule = `OUTPUT -d ${NAME_SERVER_ADDRESS} -p ${protocol} --dport 53 -j DNAT --to-destination :${NAME_SERVER_PORT}`;
    const run = (verb: string): Promise<unknown> =>
      runProgram(program, [...args, tools.iptables, "--wait", "-t", "nat", verb, ...rule.split(" ")]);
    await run("-C").catch(() => run("-I"));
  }
}
