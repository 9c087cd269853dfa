import type { Template } from "@steppe/structs";

/** A change of a template or identity that a running task has to be notified of. */
export interface TaskChange {
  /** The `change_mode`: `restart`, `rolling`, `signal` or `script`. Any other has no effect. */
  readonly mode: string;
  readonly signal: string;
  readonly script: Template["ChangeScript"];
  /** The message of the task event. */
  readonly reason: string;
  /** The change is applied after this delay. */
  readonly delayMs?: number;
  /** The task cannot work until it restarts, so it waits for no other copy. */
  readonly isUrgent?: boolean;
  /** The change lists instances of a service that had none. */
  readonly addsService?: boolean;
  /** When a credential expires that the change replaces, by the wall clock. */
  readonly expiryMs?: number | undefined;
}
