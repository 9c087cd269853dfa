// What docs/operating/monitoring.md promises about the alerts of one problem. Times are whole seconds of the run.

/** `hidden` is a problem on a machine that is off. With `unknown`, the manual allows anything. */
export type Truth = "absent" | "warning" | "critical" | "hidden" | "unknown";

export interface Alert {
  readonly label: string;
  /** The starts of the minutes that it names. `toSeconds` is that of an end. */
  readonly sinceSeconds: number;
  readonly toSeconds: number | undefined;
  readonly isOnAndOff: boolean;
}

const MINUTE = 60;
/** A problem is listed within a minute, and sent after two more. */
const [LISTED_SECONDS, ALERT_SECONDS] = [MINUTE, 2 * MINUTE];
/** A request that times out, the pause before its retry, and the leader's next look. */
const SEND_SECONDS = 45;
/** A new leader waits for 90 seconds, where another waits for a minute. */
const END_SECONDS = 2 * MINUTE;
/** The time in which the servers notice a change in this cluster. */
const LAG_SECONDS = 30;

const CERTAIN_ABSENCE = new RegExp(`a{${LAG_SECONDS}}`);
const CERTAIN_PRESENCE = new RegExp(`[wc]{${LAG_SECONDS}}`);
const CERTAIN_RETURN = new RegExp(`${CERTAIN_ABSENCE.source}.*${CERTAIN_PRESENCE.source}`);
/** Less than a minute, and not in one piece, because the leader looks only every few seconds. */
const ABSENT_SECONDS_MIN = 45;

export class ProblemModel {
  /** The first letter of each second's truth. It is a capital while no sender is in charge. */
  #history = "";
  /** What the receiver has last been told. */
  #told: Truth = "absent";
  #last: { readonly label: string; readonly atSeconds: number } | undefined;
  #sender: unknown;
  /** For how long the same sender has been in charge, and for how long the receiver has worked as well. */
  #steadySeconds = 0;
  #sendableSeconds = 0;
  #presentSeconds = 0;
  /** Set once one sender has had the time to list the present problem. */
  #listedAtSeconds: number | undefined;
  #isOwed = false;
  #isOver = false;

  constructor(
    /** A server without a leader counts its two minutes anew at a restart, and sends the end at once. */
    private readonly isQuorum: boolean,
    private readonly broken: (rule: string, text: string) => void,
  ) {}

  /** Call this every second. `sender` identifies the leader's term, or the process, that has to send the alerts. */
  pass(truth: Truth, sender: unknown, isReceiving: boolean): void {
    this.#steadySeconds = sender !== undefined && sender === this.#sender ? this.#steadySeconds + 1 : 0;
    this.#sender = sender;
    this.#sendableSeconds = this.#steadySeconds > 0 && isReceiving ? this.#sendableSeconds + 1 : 0;
    const letter = truth.charAt(0);
    this.#history += this.#steadySeconds > 0 ? letter : letter.toUpperCase();
    const hasBeenSoFor = (seconds: number): boolean => this.#history.endsWith(letter.repeat(seconds));
    const nowSeconds = this.#history.length;

    const isPresent = truth === "warning" || truth === "critical";
    this.#presentSeconds = isPresent ? this.#presentSeconds + 1 : 0;
    if (!isPresent || (this.isQuorum && this.#steadySeconds === 0)) this.#listedAtSeconds = undefined;
    if (Math.min(this.#presentSeconds, this.#steadySeconds) >= LISTED_SECONDS) this.#listedAtSeconds ??= nowSeconds;
    const hasLasted = nowSeconds - (this.#listedAtSeconds ?? Infinity) >= ALERT_SECONDS;
    // It stays owed when it ends, because an outage of the receiver loses nothing.
    this.#isOwed ||= hasLasted && this.#steadySeconds >= SEND_SECONDS && this.#told === "absent";
    this.#isOver = truth === "absent" && (this.#isOver || hasBeenSoFor(END_SECONDS + LAG_SECONDS));

    if (this.#sendableSeconds < SEND_SECONDS) return;
    if (this.#isOwed) this.broken("a problem that lasts is sent", "the receiver has not got it");
    if (this.#isOver && this.#told !== "absent") this.broken("an end is sent", "the receiver has not got it");
    if (isPresent && this.#told !== truth && hasBeenSoFor(LISTED_SECONDS + ALERT_SECONDS))
      this.broken("a new severity is sent", `it is ${truth}, and the receiver knows it as ${this.#told}`);
  }

  onAlert(alert: Alert, truth: Truth, sender: unknown): void {
    const { label, sinceSeconds, toSeconds, isOnAndOff } = alert;
    const nowSeconds = this.#history.length;
    this.#told = toSeconds !== undefined ? "absent" : label.endsWith("CRITICAL") ? "critical" : "warning";
    const since = this.#from(sinceSeconds - LAG_SECONDS);
    if (!(this.#told === "critical" ? /c/i : /[wc]/i).test(since))
      this.broken("only a real problem is sent", `${label} has no cause`);
    if (possibleSeconds(since) < ALERT_SECONDS) this.broken("a short problem is not sent", `${label} comes too soon`);
    // A problem that comes and goes may have begun with a moment between two of the model's looks.
    if (!isOnAndOff && /^[au]*$/.test(since.slice(0, LAG_SECONDS + MINUTE)))
      this.broken("an alert has the right times", "it did not exist at its start");
    const between = this.#from(this.#last?.atSeconds ?? 0);
    const wasSteady = sender === this.#sender && this.#sendableSeconds > between.length;
    if (label === this.#last?.label && wasSteady && !CERTAIN_ABSENCE.test(between))
      this.broken("an alert is sent once", `${label} is repeated without an election or a failed request`);
    if (toSeconds !== undefined) this.#checkEnd(toSeconds, truth);
    else if (this.#isOver) this.broken("only a real problem is sent", `${label} comes long after the end`);
    // An alert may arrive after its problem's end, but the times of an end must fit.
    const gap = toSeconds === undefined ? CERTAIN_RETURN : CERTAIN_ABSENCE;
    if (!isOnAndOff && gap.test(this.#history.slice(sinceSeconds + MINUTE, toSeconds)))
      this.broken("an alert has the right times", "it was absent for a part of its time");
    this.#last = { label, atSeconds: nowSeconds };
    this.#isOwed = false;
  }

  #checkEnd(toSeconds: number, truth: Truth): void {
    const rule = "no end is sent while it lasts";
    if (truth !== "absent" && CERTAIN_PRESENCE.test(this.#history.slice(-LAG_SECONDS))) this.broken(rule, "it lasts");
    if (this.isQuorum) return;
    if (CERTAIN_PRESENCE.test(this.#from(toSeconds + MINUTE))) this.broken(rule, "it has been present after its end");
    const absentSeconds = this.#from(toSeconds - LAG_SECONDS).replace(/[wch]/gi, "").length;
    if (absentSeconds < ABSENT_SECONDS_MIN) this.broken(rule, "it has not been absent for a minute");
  }

  onListed(sinceSeconds: number): void {
    if (CERTAIN_ABSENCE.test(this.#from(sinceSeconds)))
      this.broken("the list has the right start", `it has been absent since ${sinceSeconds} s`);
  }

  #from(seconds: number): string {
    return this.#history.slice(Math.max(0, seconds));
  }
}

/**
 * For how long the servers may have seen the problem. They notice its end late, and not at all without a leader.
 * A node also counts as silent while no leader records its heartbeats.
 */
const possibleSeconds = (history: string): number =>
  (history.match(/A*[wchWCH][^a]*a{0,10}/g) ?? []).reduce((sum, part) => sum + part.length, 0);
