import { execFile } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

import { until } from "../until.js";
import { withHostNetwork } from "../downloads.js";

export const STATUS = { NotFound: 5, Internal: 13, Unavailable: 14 } as const;

export interface Call {
  readonly node: string;
  readonly kind: string;
  readonly pid: number;
  readonly method: string;
  readonly request: Readonly<Record<string, unknown>> & {
    readonly volume_id?: string;
    readonly node_id?: string;
    readonly target_path?: string;
    readonly volume_capability?: { readonly access_mode: { readonly mode: string } };
  };
  /** Go's name of the gRPC status, or `held`. */
  readonly outcome: string;
}

const PROBING = /^(Probe|GetPlugin|NodeGet|ControllerGetCapabilities)/;

/** The storage system behind all instances of the mock driver. driver/main.go describes its directory. */
export class Storage {
  readonly directory = mkdtempSync(join(tmpdir(), "storage-"));
  readonly program = join(this.directory, "csi-mock");
  /** Pairs of volume and node for which the operator has said that the node is dead. */
  readonly #declaredDead = new Set<string>();
  #taken = 0;

  /** Builds the driver without libraries, so that it runs in any image. */
  async build(): Promise<void> {
    mkdirSync(join(this.directory, "data"));
    writeFileSync(join(this.directory, "calls.jsonl"), "");
    const cwd = fileURLToPath(new URL("driver", import.meta.url));
    // Optimization, debugging data and the compiler's garbage collection would be a third of the first build.
    const env = { ...process.env, CGO_ENABLED: "0", GOGC: "400" };
    const words = ["build", "-gcflags=all=-N -l -dwarf=false", "-ldflags=-w", "-o", this.program, "."];
    await promisify(execFile)(...withHostNetwork("go", words), { cwd, env });
  }

  remove(): void {
    rmSync(this.directory, { recursive: true, force: true });
  }

  /** All calls so far, without those that probe a plugin. */
  calls(): Call[] {
    const lines = readFileSync(join(this.directory, "calls.jsonl"), "utf8").split("\n").slice(0, -1);
    return lines.map((line) => JSON.parse(line) as Call).filter(({ method }) => !PROBING.test(method));
  }

  /** The calls since the last `take`. */
  take(): Call[] {
    const calls = this.calls().slice(this.#taken);
    this.#taken += calls.length;
    return calls;
  }

  /** Waits until there have been so many such calls since the last `take`, and returns the last. */
  awaitCall(method: string, outcome: string, count = 1): Promise<Call> {
    const matches = (call: Call): boolean => call.method === method && call.outcome === outcome;
    return until(() => this.calls().slice(this.#taken).filter(matches)[count - 1], `${count} x ${method}: ${outcome}`);
  }

  fail(method: string, status: keyof typeof STATUS): void {
    writeFileSync(join(this.directory, `fail-${method}`), String(STATUS[status]));
  }

  hold(when: "before" | "after", method: string): void {
    writeFileSync(join(this.directory, `hold-${when}-${method}`), "");
  }

  /** Ends all failures and holds. */
  heal(): void {
    for (const name of readdirSync(this.directory)) if (/^(fail|hold)-/.test(name)) rmSync(join(this.directory, name));
  }

  /** The lines of a file on a volume. */
  read(volume: string, file: string): string[] {
    const path = join(this.directory, "data", volume, file);
    return existsSync(path) ? readFileSync(path, "utf8").trim().split("\n") : [];
  }

  /** From now on the volume may be detached from the node while it is mounted there. */
  declareDead(volume: string, node: string): void {
    this.#declaredDead.add(`${volume} on ${node}`);
  }

  /**
   * Replays the calls that had an effect through the specification's life cycle of a volume, which the driver does not
   * check. `left` is what is still attached, staged or published.
   */
  audit(): { violations: string[]; left: string[] } {
    const attached = new Set<string>();
    const staged = new Set<string>();
    const published = new Map<string, string>();
    const violations: string[] = [];
    for (const [i, { method, node, kind, request, outcome }] of this.calls().entries()) {
      if (outcome !== "OK") continue;
      const here = `${request.volume_id} on ${request.node_id?.replace("storage-", "") ?? node}`;
      const target = `${node}:${request.target_path}`;
      const need = (holds: boolean, what: string): void => {
        if (!holds) violations.push(`call ${i}, ${method} of ${here}: ${what}`);
      };
      const isPublished = [...published.values()].includes(here);
      const isAttached = kind !== "attached" || attached.has(here);
      const attachments = [...attached].filter((each) => each.startsWith(`${request.volume_id} on `));
      switch (method) {
        case "ControllerPublishVolume":
          if (request.volume_capability?.access_mode.mode.startsWith("SINGLE_NODE"))
            need(attachments.filter((each) => each !== here).length === 0, "it is attached to another node");
          attached.add(here);
          break;
        case "NodeStageVolume":
          need(isAttached, "it is not attached");
          staged.add(here);
          break;
        case "NodePublishVolume":
          need(isAttached && staged.has(here), "it is not attached and staged");
          published.set(target, here);
          break;
        case "NodeExpandVolume":
          need(isPublished, "it is not published");
          break;
        case "NodeUnpublishVolume":
          published.delete(target);
          break;
        case "NodeUnstageVolume":
          need(!isPublished, "it is still published");
          staged.delete(here);
          break;
        case "ControllerUnpublishVolume":
          need(this.#declaredDead.has(here) || !(isPublished || staged.has(here)), "the node has not let go of it");
          attached.delete(here);
          break;
        case "DeleteVolume":
          need(attachments.length === 0, "it is attached");
      }
    }
    const left = Object.entries({ attached, staged, published }).flatMap(([state, uses]) =>
      [...uses.values()].map((use) => `${use} is ${state}`),
    );
    return { violations, left };
  }
}

/**
 * `NODE METHOD` for each call, with the outcome of those that failed. A call that is repeated at once counts once: a
 * leader that has stalled begins its step again.
 */
export const summary = (calls: readonly Call[]): string[] =>
  calls
    .map(({ node, method, outcome }) => `${node} ${method}${outcome === "OK" ? "" : `: ${outcome}`}`)
    .filter((line, i, lines) => line !== lines[i - 1]);
