import type { ServiceRegistration } from "@steppe/structs";

import { type CheckDefinition, serviceDefinition, type ServiceDefinition } from "../../consul/definitions.js";
import type { ConsulRegistrar } from "../../consul/registrar.js";
import type { AllocationContext } from "../hook.js";
import type { ProbeResult } from "./check-probes.js";
import { CheckRunner, type CheckRunnerOptions } from "./check-runner.js";

/**
 * A check whose status comes from an external Consul. Without a status from there it is pending, so an outage holds up
 * a deployment but never triggers `check_restart`.
 */
export class ConsulCheck extends CheckRunner {
  readonly definition: CheckDefinition;
  readonly #registrar: ConsulRegistrar;
  /** Runs a script check, which Consul cannot do. */
  readonly #script: CheckRunner | undefined;

  constructor(registrar: ConsulRegistrar, definition: CheckDefinition, options: CheckRunnerOptions) {
    const id = definition.CheckID;
    // Consul's status has already passed the thresholds.
    const check = { ...options.check, SuccessBeforePassing: 0, FailuresBeforeWarning: 0, FailuresBeforeCritical: 0 };
    super({ ...options, id, check, probe: () => Promise.resolve(resultIn(registrar, id)) });
    this.definition = definition;
    this.#registrar = registrar;
    if (check.Type !== "script") return;
    this.#script = new CheckRunner({
      ...options,
      check: { ...options.check, CheckRestart: null },
      onChange: () => undefined,
      onResult: (state, output) => {
        if (state === "pending") registrar.report(id, undefined, "");
        else registrar.report(id, state, output || (state === "critical" ? "the script failed without output" : ""));
      },
    });
  }

  override start(): void {
    super.start();
    this.#script?.start();
  }

  override stop(): void {
    super.stop();
    this.#script?.stop();
  }

  /** Takes over Consul's status now. `check_restart` still counts once per interval. */
  refresh(): void {
    this.record(resultIn(this.#registrar, this.id));
  }
}

function resultIn(registrar: ConsulRegistrar, id: string): ProbeResult | undefined {
  const { Status: status, Output: output = "" } = registrar.resultOf(id) ?? {};
  if (status === "passing" || status === "warning") return { status, output, code: 0 };
  // Consul shows a check that has not run yet as critical, without output. A TTL expires while Consul or the node
  // agent is down, which says nothing about the task.
  return output === "" || output.startsWith("TTL expired") ? undefined : { status: "critical", output, code: 0 };
}

/** The services of one allocation in an external Consul. */
export class ConsulServices {
  readonly registrar: ConsulRegistrar;
  readonly #context: AllocationContext;
  #services: readonly ServiceDefinition[] = [];
  #checks: readonly ConsulCheck[] = [];
  /** The last problem that a task event has reported. */
  #reported = "";
  #wasRegistered = false;
  #stopped = false;

  constructor(registrar: ConsulRegistrar, context: AllocationContext) {
    this.registrar = registrar;
    this.#context = context;
    registrar.expect(context.allocation.ID);
  }

  /** Whether Consul has accepted all services. */
  get registered(): boolean {
    return this.#services.every(({ ID }) => this.registrar.statusOf(ID).registered);
  }

  /** Replaces the allocation's services. */
  set(services: readonly { row: ServiceRegistration; checks: readonly CheckRunner[] }[]): void {
    const inConsul = (checks: readonly CheckRunner[]) => checks.filter((check) => check instanceof ConsulCheck);
    this.#checks = services.flatMap(({ checks }) => inConsul(checks));
    this.#services = services.map(({ row, checks }) => {
      const definitions = new Map(inConsul(checks).map(({ id, definition }) => [id, definition]));
      return serviceDefinition(row, [...definitions.values()], this.registrar.owner);
    });
    this.#wasRegistered &&= this.registered;
    this.registrar.set(this.#context.allocation.ID, { services: this.#services, onSync: () => this.#synced() });
  }

  /** Called when the agent exits. The services stay registered. */
  detach(): void {
    this.#stopped = true;
  }

  #synced(): void {
    if (this.#stopped) return;
    for (const check of this.#checks) check.refresh();
    const { registered } = this;
    if (registered !== this.#wasRegistered) this.#context.onHealthChange();
    this.#wasRegistered = registered;
    const problems = this.#services.flatMap(({ ID, Name }) => {
      const { problem } = this.registrar.statusOf(ID);
      return problem === "" ? [] : [`Service "${Name}" is not registered yet: ${problem}`];
    });
    const [message = ""] = problems;
    const isNew = message !== "" && message !== this.#reported;
    this.#reported = message;
    if (isNew) this.#context.emit({ Type: "Consul", Message: message, DisplayMessage: message, Details: { message } });
  }
}
