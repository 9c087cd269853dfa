import { once } from "node:events";
import { createServer, type Server, type Socket } from "node:net";

import {
  BACKGROUND,
  errorMessage,
  inBackground,
  KeyedSemaphore,
  must,
  sleep,
  systemClock,
  systemRandom,
} from "@steppe/shared";

import { connectToInstance, type Instance } from "./instance-connection.js";
import { log } from "./log.js";
import type { MeshView } from "./mesh-view.js";
import type { Address, Split } from "./messages.js";
import type { Metrics } from "./metrics.js";
import { ignoreError, relay, SOCKET_OPTIONS } from "./relay.js";

/** The number of instances that one connection tries. */
const ATTEMPTS_MAX = 5;
/** For this long after a failure an instance is tried last. By then its health check has noticed. */
const AVOID_MS = 15_000;
/** After a service has lost an instance, calls that no other takes wait for this many connect timeouts. */
const REPLACEMENT_TIMEOUTS = 6;
const REPLACEMENT_POLL_MS = 200;
/** How many waiting calls of one service try at a time. Hundreds of handshakes at once would all time out. */
const RETRIES_AT_ONCE = 4;

const textOf = ({ host, port }: Address): string => `${host}:${port}`;

/** Connects the application to other services: to their healthy instances in turn, and to the next if one fails. */
export class Outbound {
  readonly #view: MeshView;
  readonly #metrics: Metrics;
  readonly #watch: (service: string) => void;
  /** The position of the next instance, by split and service. */
  readonly #positions = new Map<string, number>();
  /** A new list of instances has new objects, so an instance that becomes healthy again is used at once. */
  readonly #avoided = new WeakSet<Address>();
  readonly #retries = new KeyedSemaphore(RETRIES_AT_ONCE);

  /** `watch` requests the instances of a service from the agent. */
  constructor(view: MeshView, metrics: Metrics, watch: (service: string) => void) {
    this.#view = view;
    this.#metrics = metrics;
    this.#watch = watch;
  }

  /** A listener for the application. It closes the connections for which `destination` returns no service. */
  createServer(destination: (application: Socket) => string | undefined, timeoutMs: number): Server {
    return createServer({ ...SOCKET_OPTIONS, allowHalfOpen: true, pauseOnConnect: true }, (application) => {
      application.on("error", ignoreError);
      const service = destination(application);
      if (service === undefined) application.destroy();
      else inBackground(this.#forward(application, service, timeoutMs));
    });
  }

  async #forward(application: Socket, service: string, timeoutMs: number): Promise<void> {
    if (!this.#view.splits.has(service)) await this.#awaitInstances(service, timeoutMs);
    if (await this.#tryInstances(application, service, timeoutMs)) return;
    const retry = (): Promise<boolean> => this.#awaitReplacement(application, service, timeoutMs);
    const isExpected = this.#view.msSinceLoss(service) < REPLACEMENT_TIMEOUTS * timeoutMs;
    if (isExpected && (await this.#retries.run(service, retry))) return;
    this.#metrics.count("outbound", service, "failed");
    application.destroy();
  }

  /** A call that has waited for its turn gets one attempt even if the time is up, unless it is up twice over. */
  async #awaitReplacement(application: Socket, service: string, timeoutMs: number): Promise<boolean> {
    const isWithin = (timeouts: number): boolean => this.#view.msSinceLoss(service) < timeouts * timeoutMs;
    while (!application.destroyed && isWithin(2 * REPLACEMENT_TIMEOUTS)) {
      if (await this.#tryInstances(application, service, timeoutMs)) return true;
      if (!isWithin(REPLACEMENT_TIMEOUTS)) break;
      await sleep(systemClock, REPLACEMENT_POLL_MS);
    }
    return false;
  }

  /** Resolves with true if an instance has accepted or denied the connection. */
  async #tryInstances(application: Socket, service: string, timeoutMs: number): Promise<boolean> {
    const candidates = this.#candidates(service);
    if (candidates.length === 0) log(`cannot connect to ${JSON.stringify(service)}: it has no healthy instance`);
    for (const instance of candidates) {
      const credentials = must(this.#view.credentials, "listeners open after the identity has arrived");
      const name = JSON.stringify(instance.service);
      try {
        const peer = await connectToInstance(instance, credentials, timeoutMs);
        if (peer === "denied") {
          log(`cannot connect to ${name}: intentions deny it`);
          this.#metrics.count("outbound", service, "denied");
          application.destroy();
        } else {
          relay(application, peer);
          this.#metrics.track("outbound", service, application);
        }
        return true;
      } catch (error) {
        log(`cannot connect to ${name} at ${textOf(instance.address)}: ${errorMessage(error)}`);
        this.#avoid(instance.address);
      }
    }
    return false;
  }

  async #awaitInstances(service: string, timeoutMs: number): Promise<void> {
    this.#watch(service);
    const signal = AbortSignal.timeout(timeoutMs);
    while (!this.#view.splits.has(service) && !signal.aborted)
      await once(this.#view, "update", { signal }).catch(() => undefined);
  }

  /** The instances of a split that is drawn by weight, then those of the other splits, and the avoided ones last. */
  #candidates(upstream: string): Instance[] {
    const splits = this.#view.splits.get(upstream) ?? [];
    const drawn = drawSplit(splits);
    const turn = (at: number): number => {
      const key = `${at} ${upstream}`;
      // A random start keeps short-lived callers from all using the first instance.
      const position = this.#positions.get(key) ?? Math.floor(systemRandom.next() * 1_000);
      if (at === drawn) this.#positions.set(key, position + 1);
      return position;
    };
    const positioned = rotate(
      splits.map((split, at) => ({ ...split, position: turn(at) })),
      drawn,
    );
    const instances = (areAvoided: boolean): Instance[] =>
      positioned.flatMap(({ service, addresses, position }) => {
        const chosen = addresses.filter((address) => this.#avoided.has(address) === areAvoided);
        return rotate(chosen, position)
          .slice(0, ATTEMPTS_MAX)
          .map((address) => ({ service, address }));
      });
    return [...instances(false), ...instances(true)].slice(0, ATTEMPTS_MAX);
  }

  #avoid(address: Address): void {
    if (this.#avoided.has(address)) return;
    this.#avoided.add(address);
    systemClock.after(AVOID_MS, () => this.#avoided.delete(address), BACKGROUND);
  }
}

/** The index of a split, chosen at random by weight. */
function drawSplit(splits: readonly Split[]): number {
  let rest = systemRandom.next() * splits.reduce((sum, { weight }) => sum + weight, 0);
  return Math.max(
    0,
    splits.findIndex(({ weight }) => (rest -= weight) < 0),
  );
}

function rotate<T>(items: readonly T[], position: number): T[] {
  const first = position % items.length;
  return [...items.slice(first), ...items.slice(0, first)];
}
