import type { ConnectionOptions } from "node:tls";

import { type Clock, errorMessage } from "@steppe/shared";

import type { HostAction, HostActionLaunch } from "../schemas/hosts.js";
import { ControllerClient } from "./controller-client.js";
import { errors } from "./errors.js";
import { addresses, HostFacts, machineID } from "./host-facts.js";
import { type HostIdentity, IdentityFile } from "./identity-file.js";
import type { End, Runner, Running } from "./runner.js";

export interface HostAgentOptions {
  /** `http://HOST:9000` of one or more controllers. */
  readonly controllers: readonly string[];
  /** For controllers at `https://`. */
  readonly tls?: ConnectionOptions;
  /** Where the host's identity is kept. */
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
 * A host's side of the Controller API: registers, reports what runs, launches and terminates what it is told to, until it is told to
 * terminate itself. It decides nothing: what it does follows from the controller's answers, and what it says from its runner.
 */
export class HostAgent {
  readonly #options: HostAgentOptions;
  readonly #client: ControllerClient;
  readonly #file: IdentityFile;
  readonly #facts = new HostFacts();
  /** Launches that are on their way: a second order for one changes nothing. */
  readonly #launching = new Map<string, Promise<void>>();
  readonly #stopping = new Set<string>();
  #identity: HostIdentity | undefined;
  #registered = false;
  #heartbeatMs = HEARTBEAT_DEFAULT_MS;
  #stopped = false;
  /** There is news: the next report does not wait for its time. */
  #hurried = false;
  #wake: () => void = () => undefined;

  constructor(options: HostAgentOptions) {
    this.#options = options;
    this.#client = new ControllerClient(options.controllers, options.tls);
    this.#file = new IdentityFile(options.directory);
  }

  get hostID(): string {
    return this.#identity?.hostID ?? "";
  }

  /** Runs until it is stopped or told to terminate; resolves with which of the two it was. */
  async run(): Promise<"stopped" | "terminated"> {
    await this.#options.runner.check();
    this.#identity = await this.#file.load();
    let mode: string = "continue";
    while (!this.#stopped && mode !== "terminate") {
      const startedMs = this.#options.clock.monotonicMs();
      this.#hurried = false;
      mode = await this.#turn();
      if (mode === "terminate") break;
      const spentMs = this.#options.clock.monotonicMs() - startedMs;
      await this.#pause(this.#hurried ? RETRY_MIN_MS : Math.max(RETRY_MIN_MS, this.#heartbeatMs - spentMs));
    }
    await Promise.allSettled(this.#launching.values());
    if (mode === "terminate") await this.#terminateAll();
    await this.#options.runner.close();
    return mode === "terminate" ? "terminated" : "stopped";
  }

  stop(): void {
    this.#stopped = true;
    this.#hurry();
  }

  #hurry(): void {
    this.#hurried = true;
    this.#wake();
  }

  /** One report, and what follows from its answer. What fails is tried again at the next one. */
  async #turn(): Promise<string> {
    const { log } = this.#options;
    try {
      const reports = this.#registered;
      let action = reports ? await this.#report() : await this.#register();
      if (action === undefined) return "continue";
      if (action.mode === "terminate" && reports) {
        // It may only have been silent for too long: then it is a host again as soon as it registers. One that is to go is told so again.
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
    let answer = await this.#client.post("/host/register", body, known?.hostToken || registrationToken);
    // The token is of a host that is no more: it is a new one then.
    if (answer.status === 401 && known !== undefined)
      answer = await this.#client.post("/host/register", body, registrationToken);
    if (answer.status !== 201) throw refusal("/host/register", answer);
    const { hostID, hostToken, status, configProperties } = answer.body as HostIdentity & {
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

  /** Undefined where the controller does not know this host any more. */
  async #report(): Promise<HostAction | undefined> {
    const path = `/host/${this.hostID}/updatestatus`;
    const status = await this.#facts.status(this.hostID, await this.#running());
    const answer = await this.#client.post(path, status, this.#identity?.hostToken ?? "");
    if (answer.status === 401 || answer.status === 404) {
      this.#registered = false;
      return undefined;
    }
    if (answer.status !== 200) throw refusal(path, answer);
    return answer.body as HostAction;
  }

  /** Starts what is to be done; a launch may take longer than a heartbeat, and must not hold one up. */
  #act({ launchContainer, terminateContainer, mode }: HostAction): void {
    for (const { dockerContainerId } of terminateContainer ?? []) void this.#terminate(dockerContainerId);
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
      // The controller learns at once what runs; of several that begin together, in one report.
      if (this.#launching.size === 1) this.#hurry();
    } catch (error) {
      const reason = errorMessage(error);
      log(`launch ${launch.launchId} failed: ${reason}`);
      await this.#reportFailure(launch, reason).catch((cause: unknown) => log(errorMessage(cause)));
    }
  }

  /**
   * What runs. What has ended is told first, and gone after that: until the controller has heard of it, it would have the launch started
   * once more.
   */
  async #running(): Promise<readonly Running[]> {
    const found = await this.#options.runner.list();
    try {
      for (const each of found) if (each.end !== undefined) await this.#settle(each, each.end);
    } catch (error) {
      // The report says more of what is wrong, and the next one tries again.
      this.#options.log(errorMessage(error));
    }
    return found.filter(({ end }) => end === undefined);
  }

  async #settle({ id, launchID, engineID, logTail }: Running, { succeeded, how }: End): Promise<void> {
    if (this.#launching.has(launchID)) return;
    const lastLine = logTail.trimEnd().split("\n").at(-1) ?? "";
    const reason = `It ended with ${how}${lastLine === "" ? "" : `: ${lastLine.slice(0, REASON_MAX_CHARS)}`}`;
    const failure = { errorId: "launchEnded", errorDescription: reason, errorDetail: logTail };
    await this.#tellEnd({ launchID, engineID, launchStatusInfo: reason, errors: succeeded ? [] : [failure] });
    this.#options.log(`launch ${launchID} is over. ${reason}`);
    await this.#options.runner.terminate(id);
  }

  /** A launch that came to nothing is told as an instance that is over before it began. */
  #reportFailure({ launchId, engineId, buildId }: HostActionLaunch, reason: string): Promise<void> {
    const failure = { errorId: "launchFailed", errorDescription: reason, errorDetail: launchId };
    return this.#tellEnd({ launchID: launchId, engineID: engineId, buildID: buildId, errors: [failure] });
  }

  async #tellEnd(info: object): Promise<void> {
    const path = `/host/${this.hostID}/engine/register`;
    const over = { ...info, launchStatus: "complete", status: "terminated" };
    const answer = await this.#client.post(path, over, this.#identity?.hostToken ?? "");
    if (answer.status >= 300) throw refusal(path, answer);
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
    const running: readonly Running[] = await this.#options.runner.list();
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
