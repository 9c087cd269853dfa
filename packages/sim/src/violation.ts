/** A broken safety or liveness property. `rule` names it; two failures with the same rule count as the same. */
export class Violation extends Error {
  override readonly name = "Violation";
  readonly rule: string;

  constructor(rule: string, text: string, cause?: unknown) {
    super(`${rule}: ${text}`, cause === undefined ? undefined : { cause });
    this.rule = rule;
  }
}
