import type { ConnectionOptions } from "node:tls";

import { type Clock, errorMessage, inBackground } from "@steppe/shared";

import type { HostAction, HostActionLaunch } from "../schemas/hosts.js";
import { ControllerClient } from "./controller-client.js";
import { errors } from "./errors.js";
import { addresses, HostFacts, machineID } from "./host-facts.js";
import { type HostIdentity, IdentityFile } from "./identity-file.js";
import type { Exit, Runner, RunningLaunch } from "./runner.js";

export interface HostAgentOptions {
  /** `http://HOST:9000` of one or more controllers. */
  readonly controllers: readonly string[];
  /** For controllers with `https://` addresses. */
  readonly tls?: ConnectionOptions;
  /** The directory in which the host's identity is stored. */
  readonly directory: string;
  readonly runner: Runner;
  readonly clock: Clock;
  readonly log: (line: string) => void;
  readonly serverTypeID?: string;
  readonly registrationToken?: string;
  readonly version?: string;
}

const HEARTBEAT_DEFAULT_MS = 5000;
const RETRY_MIN_MS = 200;
const REASON_MAX_CHARS = 300;

/**
 * The host's side of the Controller API. It registers, reports what is running, and launches and terminates instances
 * on the controller's orders, until it is ordered to terminate itself. It makes no decisions: its actions come from the
 * controller's responses, and its reports from its runner.
 */
export class HostAgent {
  readonly #options: HostAgentOptions;
  readonly #client: ControllerClient;
  readonly #file: IdentityFile;
  readonly #facts = new HostFacts();
  /** Launches in progress, by ID. A repeated order for one of them is ignored. */
  readonly #launching = new Map<string, Promise<void>>();
  readonly #stopping = new Set<string>();
  #identity: HostIdentity | undefined;
  #registered = false;
  #heartbeatMs = HEARTBEAT_DEFAULT_MS;
  #stopped = false;
  /** Something has changed, so the next report is sent without waiting for the heartbeat interval. */
  #reportEarly = false;
  #wake: () => void = () => undefined;

  constructor(options: HostAgentOptions) {
    this.#options = options;
    this.#client = new ControllerClient(options.controllers, options.tls);
    this.#file = new IdentityFile(options.directory);
  }

  get hostID(): string {
    return this.#identity?.hostID ?? "";
  }

  /**
   * Runs until `stop` is called or the controller orders it to terminate, and resolves with which of the two happened.
   */
  async run(): Promise<"stopped" | "terminated"> {
    await this.#options.runner.check();
    this.#identity = await this.#file.load();
    let mode: string = "continue";
    while (!this.#stopped && mode !== "terminate") {
      const startedMs = this.#options.clock.monotonicMs();
      this.#reportEarly = false;
      mode = await this.#heartbeat();
      if (mode === "terminate") break;
      const spentMs = this.#options.clock.monotonicMs() - startedMs;
      await this.#pause(this.#reportEarly ? RETRY_MIN_MS : Math.max(RETRY_MIN_MS, this.#heartbeatMs - spentMs));
    }
    await Promise.allSettled(this.#launching.values());
    if (mode === "terminate") await this.#terminateAll();
    await this.#options.runner.close();
    return mode === "terminate" ? "terminated" : "stopped";
  }

  stop(): void {
    this.#stopped = true;
    this.#requestEarlyReport();
  }

  #requestEarlyReport(): void {
    this.#reportEarly = true;
    this.#wake();
  }

  /** Sends one report and acts on the response. A failure is retried with the next heartbeat. */
  async #heartbeat(): Promise<string> {
    const { log } = this.#options;
    try {
      const reports = this.#registered;
      let action = reports ? await this.#report() : await this.#register();
      if (action === undefined) return "continue";
      if (action.mode === "terminate" && reports) {
        // The host may only have missed its heartbeats, in which case registering revives it. If the controller really
        // wants it terminated, the registration's response repeats the order.
        this.#registered = false;
        action = await this.#register();
      }
      this.#act(action);
      return action.mode;
    } catch (error) {
      log(errorMessage(error));
      return "continue";
    }
  }

  async #register(): Promise<HostAction> {
    const { registrationToken = "", serverTypeID = "", version = "" } = this.#options;
    const known = this.#identity;
    const info = {
      agentLabel: "steppe host-agent",
      agentVersionNumber: version,
      ips: addresses(),
      serverTypeID,
      hostID: known?.hostID ?? "",
      dockerHostID: await machineID(),
    };
    const running = (await this.#options.runner.list()).filter(({ end }) => end === undefined);
    const body = { info, status: await this.#facts.status(this.hostID, running) };
    let response = await this.#client.post("/host/register", body, known?.hostToken || registrationToken);
    // The token belongs to a host that was deleted, so register as a new host.
    if (response.status === 401 && known !== undefined)
      response = await this.#client.post("/host/register", body, registrationToken);
    if (response.status !== 201) throw refusal("/host/register", response);
    const { hostID, hostToken, status, configProperties } = response.body as HostIdentity & {
      status: HostAction;
      configProperties?: Record<string, string>;
    };
    this.#identity = { hostID, hostToken };
    await this.#file.save(this.#identity);
    this.#heartbeatMs = Number(configProperties?.["heartbeatSeconds"] ?? 0) * 1000 || HEARTBEAT_DEFAULT_MS;
    this.#registered = true;
    this.#options.log(`host ${hostID} is registered at ${this.#client.address}`);
    return status;
  }

  /** Returns undefined if the controller no longer knows this host. */
  async #report(): Promise<HostAction | undefined> {
    const path = `/host/${this.hostID}/updatestatus`;
    const status = await this.#facts.status(this.hostID, await this.#running());
    const response = await this.#client.post(path, status, this.#identity?.hostToken ?? "");
    if (response.status === 401 || response.status === 404) {
      this.#registered = false;
      return undefined;
    }
    if (response.status !== 200) throw refusal(path, response);
    return response.body as HostAction;
  }

  /** Starts the ordered actions without awaiting them: a launch can take longer than a heartbeat interval. */
  #act({ launchContainer, terminateContainer, mode }: HostAction): void {
    for (const { dockerContainerId } of terminateContainer ?? []) inBackground(this.#terminate(dockerContainerId));
    if (mode !== "continue") return;
    for (const launch of launchContainer ?? []) {
      if (this.#launching.has(launch.launchId)) continue;
      const done = this.#launch(launch).finally(() => this.#launching.delete(launch.launchId));
      this.#launching.set(launch.launchId, done);
    }
  }

  async #launch(launch: HostActionLaunch): Promise<void> {
    const { runner, log } = this.#options;
    const given = Object.fromEntries((launch.env ?? []).map(({ key, value }) => [key, value]));
    try {
      await runner.launch(launch, { CONTROLLER_URL: this.#client.address, ...given });
      log(`launched ${launch.name || launch.engineId} as ${launch.launchId}`);
      // Report the new instance at once. Launches that run concurrently share one report, after the last of them.
      if (this.#launching.size === 1) this.#requestEarlyReport();
    } catch (error) {
      const reason = errorMessage(error);
      log(`launch ${launch.launchId} failed: ${reason}`);
      await this.#reportFailure(launch, reason).catch((cause: unknown) => log(errorMessage(cause)));
    }
  }

  /**
   * Lists the running instances. An exited one is reported before it is removed, because the controller orders its
   * launch again until it has learned of the exit.
   */
  async #running(): Promise<readonly RunningLaunch[]> {
    const found = await this.#options.runner.list();
    try {
      for (const each of found) if (each.end !== undefined) await this.#handleExit(each, each.end);
    } catch (error) {
      // The status report that follows logs the cause in more detail, and the next heartbeat retries.
      this.#options.log(errorMessage(error));
    }
    return found.filter(({ end }) => end === undefined);
  }

  async #handleExit({ id, launchID, engineID, logTail }: RunningLaunch, { succeeded, how }: Exit): Promise<void> {
    if (this.#launching.has(launchID)) return;
    const lastLine = logTail.trimEnd().split("\n").at(-1) ?? "";
    const reason = `It ended with ${how}${lastLine === "" ? "" : `: ${lastLine.slice(0, REASON_MAX_CHARS)}`}`;
    const failure = { errorId: "launchEnded", errorDescription: reason, errorDetail: logTail };
    await this.#reportExit({ launchID, engineID, launchStatusInfo: reason, errors: succeeded ? [] : [failure] });
    this.#options.log(`launch ${launchID} is over. ${reason}`);
    await this.#options.runner.terminate(id);
  }

  /** Reports a failed launch as an instance that has terminated without ever running. */
  #reportFailure({ launchId, engineId, buildId }: HostActionLaunch, reason: string): Promise<void> {
    const failure = { errorId: "launchFailed", errorDescription: reason, errorDetail: launchId };
    return this.#reportExit({ launchID: launchId, engineID: engineId, buildID: buildId, errors: [failure] });
  }

  async #reportExit(info: object): Promise<void> {
    const path = `/host/${this.hostID}/engine/register`;
    const report = { ...info, launchStatus: "complete", status: "terminated" };
    const response = await this.#client.post(path, report, this.#identity?.hostToken ?? "");
    if (response.status >= 300) throw refusal(path, response);
  }

  async #terminate(id: string): Promise<void> {
    if (this.#stopping.has(id)) return;
    this.#stopping.add(id);
    const { runner, log } = this.#options;
    try {
      await runner.terminate(id);
      log(`terminated ${id}`);
    } catch (error) {
      log(`could not terminate ${id}: ${errorMessage(error)}`);
    } finally {
      this.#stopping.delete(id);
    }
  }

  async #terminateAll(): Promise<void> {
    const running: readonly RunningLaunch[] = await this.#options.runner.list();
    await Promise.all(running.map(({ id }) => this.#options.runner.terminate(id)));
  }

  #pause(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = this.#options.clock.after(ms, resolve);
      this.#wake = () => {
        timer.clear();
        resolve();
      };
    });
  }
}

function refusal(path: string, { status, body }: { status: number; body: unknown }): Error {
  return errors.refused({ path, status, text: JSON.stringify(body) });
}
