import type { AclToken } from "@steppe/structs";

import type { Identity, WorkloadClaims } from "../messages/access.js";

type PermissionCheck = (identity: Identity) => boolean;

/**
 * The caller of a long-lived stream or exec session. Checks that succeed while the stream is set up are recorded, and
 * `isStillAuthorized` repeats them, so that the stream can be closed when a permission is revoked. Later checks use the
 * caller's current permissions.
 */
export class RevalidatedIdentity implements Identity {
  readonly #initial: Identity;
  readonly #current: () => Identity | Promise<Identity>;
  readonly #granted: PermissionCheck[] = [];
  #started = false;

  /** `current` authenticates the caller again. It throws or rejects if the token is no longer valid. */
  constructor(initial: Identity, current: () => Identity | Promise<Identity>) {
    this.#initial = initial;
    this.#current = current;
  }

  /** Ends the setup. Later checks are not recorded as conditions for keeping the stream open. */
  start(): void {
    this.#started = true;
  }

  /** Whether the caller still passes `authorize` and all recorded checks. */
  async isStillAuthorized(authorize: (current: Identity) => void): Promise<boolean> {
    try {
      const current = await this.#current();
      authorize(current);
      return (!this.#initial.management || current.management) && this.#granted.every((check) => check(current));
    } catch {
      return false;
    }
  }

  get key(): string {
    return this.#initial.key;
  }

  get caller(): string {
    return this.#initial.caller;
  }

  get management(): boolean {
    return this.#initial.management;
  }

  get token(): AclToken | undefined {
    return this.#initial.token;
  }

  get workload(): WorkloadClaims | undefined {
    return this.#initial.workload;
  }

  get policies(): readonly string[] {
    return this.#initial.policies;
  }

  allows(capability: string, namespace?: string): boolean {
    return this.#check((identity) => identity.allows(capability, namespace));
  }

  allowsEverywhere(capability: string): boolean {
    return this.#check((identity) => identity.allowsEverywhere(capability));
  }

  allowsVariable(operation: string, namespace: string, path?: string): boolean {
    return this.#check((identity) => identity.allowsVariable(operation, namespace, path));
  }

  allowsPool(operation: string, pool: string): boolean {
    return this.#check((identity) => identity.allowsPool(operation, pool));
  }

  allowsHostVolume(capability: string, volume: string): boolean {
    return this.#check((identity) => identity.allowsHostVolume(capability, volume));
  }

  knowsNamespace(namespace: string): boolean {
    return this.#check((identity) => identity.knowsNamespace(namespace));
  }

  #check(check: PermissionCheck): boolean {
    const allowed = this.#started ? this.#checkCurrent(check) : check(this.#initial);
    if (allowed && !this.#started) this.#granted.push(check);
    return allowed;
  }

  /** Checks the current identity synchronously. If that would have to be awaited, the check fails. */
  #checkCurrent(check: PermissionCheck): boolean {
    try {
      const current = this.#current();
      if (!(current instanceof Promise)) return check(current);
      current.catch(() => undefined);
    } catch {
      // The token is no longer valid.
    }
    return false;
  }
}
