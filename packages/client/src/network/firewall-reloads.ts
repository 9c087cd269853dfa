import { closeDescriptors } from "@steppe/drivers";
import { runChild } from "@steppe/linux";
import { BACKGROUND, type Clock, type Timer } from "@steppe/shared";

import { saveRules } from "./iptables.js";
import { COPY_PREFIX } from "./operator-rules.js";
import { PROGRAM_PATH } from "./run-program.js";

/** The program buffers its output in a pipe, and version 1.8.9 cannot print the port rules of IPv6. */
const MONITOR = ["stdbuf", "-oL", "xtables-monitor", "--event", "-4"];
/** The end of an allocation deletes neither a table nor these jumps. */
const RELOAD_EVENT = /DEL table| -D [A-Z]+ .*-j (CNI-HOSTPORT|CNI-FORWARD|STEPPE-NET)/;
const SAVED_JUMPS = [
  /^-A FORWARD .*-j (CNI|STEPPE-NET)-FORWARD$/m,
  /^-A PREROUTING .*-j (CNI-HOSTPORT|STEPPE-NET)-DNAT$/m,
];
/** The last event of a transaction. The group is the name of its program, cut to 15 characters. */
const COMMIT_EVENT = /^NEWGEN.* NAME=(.*)/;
/** A rule with which the operator closes published ports. The group is `D` for its deletion. */
const OPERATOR_EVENT = new RegExp(` -([ADI]) (?:NOMAD-ADMIN|DOCKER-USER) (?!(?:\\d+ )?-j (?:RETURN|${COPY_PREFIX}))`);
const SINGLE_COMMAND = /^ip6?tables(-nft)?$/;
/**
 * A reload has ended when the firewall has not changed for this time. A repair in the middle of a script would make its
 * `iptables -X` or `-N` fail, and would open ports that it has yet to close.
 */
const QUIET_MS = { file: 250, script: 1500, withoutOperatorRules: 10_000 };
const DELAY_MAX_MS = 30_000;
/** The rules that the operator adds within this time are reported together. */
const NEW_RULE_MS = 1000;

interface Reload {
  readonly sinceMs: number;
  isScript: boolean;
  lacksOperatorRules: boolean;
  timer?: Timer;
}

/** Reports reloads of the firewall from the kernel's events. The legacy backend of iptables has none. */
export class FirewallReloads {
  readonly #clock: Clock;
  readonly #onChange: () => void;
  readonly #onOperatorFile: () => void;
  #abort = new AbortController();
  #monitor: Promise<void> | undefined;
  #reload: Reload | undefined;
  #newRuleTimer: Timer | undefined;

  /**
   * `onChange` is called when a file has been loaded, at the end of a reload, and after a new rule of the operator.
   * `onOperatorFile` is called before that if the file has replaced a table and has rules for the operator's chains.
   */
  constructor(clock: Clock, onChange: () => void, onOperatorFile: () => void) {
    this.#clock = clock;
    this.#onChange = onChange;
    this.#onOperatorFile = onOperatorFile;
  }

  get isReloading(): boolean {
    return this.#reload !== undefined;
  }

  /** Starts the monitor unless it runs. */
  start(): void {
    this.#monitor ??= this.#run().finally(() => (this.#monitor = undefined));
  }

  async stop(): Promise<void> {
    this.#abort.abort();
    await this.#monitor;
    this.#reload?.timer?.clear();
    this.#reload = undefined;
    this.#newRuleTimer?.clear();
    this.#newRuleTimer = undefined;
  }

  /** The program exits at a rule that it cannot print, and when a large change overflows its socket. */
  async #run(): Promise<void> {
    const { signal } = (this.#abort = new AbortController());
    while ((await this.#readEvents(signal)) && !signal.aborted) {
      const wasReloading = this.isReloading;
      this.#endWhenQuiet(false);
      const saved = await saveRules("iptables").catch(() => "");
      if (!SAVED_JUMPS.every((jump) => jump.test(saved))) this.#endWhenQuiet(true);
      // Other changes must not prolong a reload that there may not have been. The next check starts the program.
      else if (!wasReloading) return;
    }
  }

  /** Runs the program, and returns whether it has got any event. */
  async #readEvents(signal: AbortSignal): Promise<boolean> {
    let [hasEvents, isReload] = [false, false];
    let operatorChange: string | undefined;
    const onLine = (line: string): void => {
      hasEvents = true;
      isReload ||= RELOAD_EVENT.test(line);
      operatorChange = OPERATOR_EVENT.exec(line)?.[1] ?? operatorChange;
      const [, program] = COMMIT_EVENT.exec(line) ?? [];
      if (program === undefined) return;
      const isScript = isReload && SINGLE_COMMAND.test(program);
      if (isReload || this.#reload) this.#endWhenQuiet(isScript, operatorChange);
      const hasNewRule = operatorChange !== undefined && operatorChange !== "D";
      if (hasNewRule && !this.#reload) this.#reportNewRule();
      if (hasNewRule && isReload && !isScript) this.#onOperatorFile();
      if (isReload && !isScript) this.#onChange();
      [isReload, operatorChange] = [false, undefined];
    };
    const onErrorLine = (line: string): void => void (hasEvents ||= line.includes("No buffer space"));
    await runChild([...(await closeDescriptors(3)), ...MONITOR], {
      signal,
      onLine,
      onErrorLine,
      environment: { PATH: PROGRAM_PATH },
    }).catch(() => undefined);
    return hasEvents;
  }

  #reportNewRule(): void {
    const report = (): void => {
      this.#newRuleTimer = undefined;
      this.#onChange();
    };
    this.#newRuleTimer ??= this.#clock.after(NEW_RULE_MS, report, BACKGROUND);
  }

  #endWhenQuiet(isScript: boolean, operatorChange?: string): void {
    const nowMs = this.#clock.monotonicMs();
    const reload: Reload = (this.#reload ??= { sinceMs: nowMs, isScript, lacksOperatorRules: false });
    const end = (): void => {
      this.#reload = undefined;
      this.#onChange();
    };
    reload.isScript ||= isScript;
    if (operatorChange) reload.lacksOperatorRules = operatorChange === "D";
    const scriptMs = reload.lacksOperatorRules ? QUIET_MS.withoutOperatorRules : QUIET_MS.script;
    const leftMs = Math.max(0, reload.sinceMs + DELAY_MAX_MS - nowMs);
    reload.timer?.clear();
    reload.timer = this.#clock.after(Math.min(reload.isScript ? scriptMs : QUIET_MS.file, leftMs), end, BACKGROUND);
  }
}
