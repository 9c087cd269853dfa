import type { AclToken } from "@steppe/structs";

import type { Identity, WorkloadClaims } from "../messages/access.js";

type Question = (identity: Identity) => boolean;

/**
 * Who has been let in for as long as a stream or a terminal lasts. Each question is put to what the caller is by now; those that were answered
 * with yes at the beginning can be put again, to end what somebody has lost the right to.
 */
export class RevalidatedIdentity implements Identity {
  readonly #first: Identity;
  readonly #present: () => Identity | Promise<Identity>;
  readonly #granted: Question[] = [];
  #begun = false;

  /** `present` throws or rejects where the caller is nobody any more. */
  constructor(first: Identity, present: () => Identity | Promise<Identity>) {
    this.#first = first;
    this.#present = present;
  }

  /** What is asked from now on is no condition for the whole. */
  begin(): void {
    this.#begun = true;
  }

  /** Whether the caller still may what it was let in for; `authorize` throws where it is not to be let in now. */
  async holds(authorize: (present: Identity) => void): Promise<boolean> {
    try {
      const present = await this.#present();
      authorize(present);
      return (!this.#first.management || present.management) && this.#granted.every((question) => question(present));
    } catch {
      return false;
    }
  }

  get key(): string {
    return this.#first.key;
  }

  get caller(): string {
    return this.#first.caller;
  }

  get management(): boolean {
    return this.#first.management;
  }

  get token(): AclToken | undefined {
    return this.#first.token;
  }

  get workload(): WorkloadClaims | undefined {
    return this.#first.workload;
  }

  get policies(): readonly string[] {
    return this.#first.policies;
  }

  allows(capability: string, namespace?: string): boolean {
    return this.#ask((identity) => identity.allows(capability, namespace));
  }

  allowsEverywhere(capability: string): boolean {
    return this.#ask((identity) => identity.allowsEverywhere(capability));
  }

  allowsVariable(operation: string, namespace: string, path?: string): boolean {
    return this.#ask((identity) => identity.allowsVariable(operation, namespace, path));
  }

  allowsPool(operation: string, pool: string): boolean {
    return this.#ask((identity) => identity.allowsPool(operation, pool));
  }

  allowsHostVolume(capability: string, volume: string): boolean {
    return this.#ask((identity) => identity.allowsHostVolume(capability, volume));
  }

  knowsNamespace(namespace: string): boolean {
    return this.#ask((identity) => identity.knowsNamespace(namespace));
  }

  #ask(question: Question): boolean {
    const answer = this.#begun ? this.#askNow(question) : question(this.#first);
    if (answer && !this.#begun) this.#granted.push(question);
    return answer;
  }

  /** Without waiting: whoever cannot be told at once has lost the right. */
  #askNow(question: Question): boolean {
    try {
      const present = this.#present();
      if (!(present instanceof Promise)) return question(present);
      present.catch(() => undefined);
    } catch {
      // Nobody any more.
    }
    return false;
  }
}
