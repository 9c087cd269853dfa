import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import { readdir, rm } from "node:fs/promises";
import * as os from "node:os";
import * as path from "node:path";

import { defaultRouteInterface, writeTaskFile } from "@steppe/linux";
import {
  INGRESS_CONFIGURATION_FILE,
  INGRESS_DIRECTORY,
  INGRESS_LOOPBACK_FILE,
  type IngressCertificates,
  type IngressRoutes,
  isIngressAllocation,
  PUBLIC_ADDRESSES_ATTRIBUTE,
} from "@steppe/structs";

import type { RecordPart } from "../../state/task-records.js";
import { type Dependency, WatchedQueries } from "../../servers/watched-queries.js";
import * as events from "../../tasks/task-events.js";
import { type HookProvider, NotReady, type TaskContext, type TaskHook } from "../hook.js";
import type { NodeContext } from "../node-context.js";
import { caddyConfiguration, FILES, type Layout } from "./caddy-configuration.js";
import { servedFiles, slotsFor } from "./proxy-files.js";

/** Caddy misses a change between its start and the start of its watch, so each change is written again after this. */
const REWRITE_AFTER_MS = 10_000;

/** Keeps the files of the ingress job's proxy up to date. Without the agent or the servers, it serves the last ones. */
export function httpsHook(node: NodeContext): HookProvider {
  return {
    forTask: (context) => (isIngressAllocation(context.allocation) ? new HttpsHook(node, context) : undefined),
    nodeAttributes: publicAddresses(),
  };
}

function publicAddresses(): Record<string, string> {
  const addresses = (os.networkInterfaces()[defaultRouteInterface() ?? ""] ?? [])
    .map(({ address }) => address)
    .filter((address) => !/^fe80:/i.test(address));
  return addresses.length === 0 ? {} : { [PUBLIC_ADDRESSES_ATTRIBUTE]: addresses.join(",") };
}

/** Caddy reads its trusted certificate once, so the task keeps the first one. */
type Given = Layout & Pick<IngressCertificates, "LoopbackCertificate" | "LoopbackKey">;

class HttpsHook implements TaskHook {
  readonly name = "https";
  readonly needsDirectory = true;
  readonly #node: NodeContext;
  readonly #context: TaskContext;
  readonly #queries: WatchedQueries;
  readonly #given: RecordPart<Given>;
  /** The contents that this agent has written, by path. */
  readonly #written = new Map<string, string>();
  #configuration: { readonly of: Given; readonly text: string; readonly sinceMs: number } | undefined;

  constructor(node: NodeContext, context: TaskContext) {
    const { pool, clock, random, logger } = node;
    this.#node = node;
    this.#context = context;
    this.#given = context.record("https");
    this.#queries = new WatchedQueries({
      // Without a token the pool proves the node's identity.
      pool: { request: ({ token: _, ...query }) => pool.request(query) },
      token: () => "",
      onChange: () => context.ensureAgain(this),
      clock,
      random,
      logger,
    });
  }

  async ensure(): Promise<void> {
    const dependencies = [this.#dependency("routes"), this.#dependency("certificates")];
    const [routes, certificates] = dependencies.map((one) => this.#queries.read(one).value);
    if (routes && certificates) return this.#write(routes as IngressRoutes, certificates as IngressCertificates);
    // The files of an earlier agent are still there, also for a restart of the task.
    if (this.#context.running || existsSync(path.join(this.#directory, INGRESS_CONFIGURATION_FILE))) return;
    const isMissing = dependencies.some((one) => this.#queries.read(one).known && !this.#queries.read(one).value);
    const failure = dependencies.map((one) => this.#queries.failureOf(one)).find(Boolean);
    const reason = isMissing ? "run `steppe setup ingress`" : failure;
    throw new NotReady(reason === undefined ? undefined : events.hookFailure(this.name, reason));
  }

  stop(): void {
    this.#queries.stop();
  }

  #dependency(part: string): Dependency {
    return { label: `the ${part} of the ingress`, path: `/v1/node/${this.#context.node.ID}/ingress/${part}` };
  }

  get #directory(): string {
    return path.join(this.#context.directories.secrets, path.basename(INGRESS_DIRECTORY));
  }

  async #write(routes: IngressRoutes, certificates: IngressCertificates): Promise<void> {
    const given = await this.#record(routes, certificates);
    const offset = Number.parseInt(this.#context.allocation.ID.slice(0, 6), 16);
    const files = servedFiles(routes, certificates, given.slots, offset);
    files.set(INGRESS_LOOPBACK_FILE, given.LoopbackCertificate).set(FILES.loopbackKey, given.LoopbackKey);
    // The configuration is last, because it refers to the others.
    files.set(INGRESS_CONFIGURATION_FILE, this.#configurationText(given));
    const [{ root }, owner] = [this.#context.directory, await this.#context.owner()];
    for (const [file, content] of files) {
      if (this.#written.get(file) === content) continue;
      // No other user can reach the secrets directory of a container, whose own user only the image knows.
      const mode = this.#context.isolated ? 0o644 : 0o600;
      await writeTaskFile({ root, path: path.join(this.#directory, file), content, mode, owner });
      this.#written.set(file, content);
    }
    const found = await readdir(path.join(this.#directory, FILES.certificate(""))).catch(() => []);
    for (const file of found.map(FILES.certificate).filter((one) => !files.has(one))) {
      this.#written.delete(file);
      await rm(path.join(this.#directory, file), { force: true });
    }
  }

  /** The next agent must arrive at the same configuration, or Caddy would reload. */
  async #record(routes: IngressRoutes, { LoopbackCertificate, LoopbackKey }: IngressCertificates): Promise<Given> {
    const before = this.#given.value;
    const slots = slotsFor(routes, before?.slots ?? {});
    if (before?.slots === slots) return before;
    const given = { password: randomBytes(32).toString("hex"), LoopbackCertificate, LoopbackKey, ...before, slots };
    this.#given.set(given);
    await this.#context.saveRecord();
    return given;
  }

  /** The final newline makes Caddy compare the file with what it runs. It reloads only if they differ. */
  #configurationText(given: Given): string {
    const nowMs = this.#node.clock.monotonicMs();
    if (this.#configuration?.of !== given)
      this.#configuration = { of: given, text: JSON.stringify(caddyConfiguration(given)), sinceMs: nowMs };
    const { text, sinceMs } = this.#configuration;
    if (nowMs >= sinceMs + REWRITE_AFTER_MS) return `${text}\n`;
    this.#context.ensureAgain(this, sinceMs + REWRITE_AFTER_MS - nowMs);
    return text;
  }
}
