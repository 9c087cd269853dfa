// Connects a server's list of problems to the other servers, to its own disk, certificate and snapshots, and to time.
import { join } from "node:path";

import { estimateStateBytes, type SnapshotSchedule, stateLimitBytes } from "@steppe/backup";
import { diskLimits } from "@steppe/client";
import { PROBLEM_INTERVAL_MS, QuorumAlert } from "@steppe/leader";
import { diskSpace } from "@steppe/linux";
import { ProblemMonitor, type ServerReport } from "@steppe/nomad";
import { openFilesMax, peerRequest, type PeerRequestHandler, raftIdOf, type RpcTransport } from "@steppe/peers";
import { openFilesForNodes } from "@steppe/pipeline";
import type { ServerContext } from "@steppe/server-context";
import { BACKGROUND, inBackground } from "@steppe/shared";
import { readIfExists, writeDurably } from "@steppe/shared/small-file";
import type { Problem } from "@steppe/structs";

import { overdueCertificateMs } from "../apis/certificate-metric.js";
import type { AgentParts } from "../parts.js";
import { imageSpace } from "./disk-room.js";

/** A server's databases, listeners and peers need these, however few nodes it has. */
const OPEN_FILES_MIN = 128;
const STATE_SIZE_INTERVAL_MS = 300_000;
const MIB = 1024 * 1024;
const REPORT_PATH = "/problems/report";
const LIST_PATH = "/problems/list";
const REPORT_TIMEOUT_MS = 2000;
/** Longer than the election that follows a leader's silence. */
const LIST_TIMEOUT_MS = 5000;

export interface PeerChannel {
  readonly transport: RpcTransport;
  readonly routes: Map<string, PeerRequestHandler>;
}

export class ServerProblems {
  readonly monitor: ProblemMonitor;
  readonly #parts: AgentParts;
  readonly #context: ServerContext;
  readonly #transport: RpcTransport;
  #snapshots: SnapshotSchedule | undefined;
  #isDiskLow = false;
  #noImageRoom: ServerReport["NoImageRoom"];
  #stateShare = 0;
  #hasWarnedOfFiles = false;

  constructor(parts: AgentParts, context: ServerContext, { transport, routes }: PeerChannel) {
    this.#parts = parts;
    this.#context = context;
    this.#transport = transport;
    this.monitor = new ProblemMonitor(context, {
      report: async (id) =>
        id === context.config.id ? this.#report() : await this.#call<ServerReport>(id, REPORT_PATH, REPORT_TIMEOUT_MS),
      problemsOf: (id) => this.#call<Problem[]>(id, LIST_PATH, LIST_TIMEOUT_MS),
    });
    const respond = (value: unknown) => ({ status: 200, headers: {}, body: JSON.stringify(value) });
    routes.set(REPORT_PATH, () => respond(this.#report()));
    routes.set(LIST_PATH, async () => respond(await this.monitor.ownList()));
  }

  /** Starts what every server does by itself. Returns the function that stops it. */
  start(snapshots: SnapshotSchedule | undefined): () => Promise<void> {
    const { clock, directory } = this.#parts;
    this.#snapshots = snapshots;
    const file = join(directory.path, "quorum-alert.json");
    const storage = { read: () => readIfExists(file), write: (text: string) => writeDurably(file, text) };
    const alert = new QuorumAlert(this.#context, storage);
    const stopped = new AbortController();
    let running: Promise<unknown> | undefined;
    const step = (): void => {
      this.#warnOfFiles();
      if (running) return;
      running = alert.step(this.monitor.quorum(), stopped.signal).finally(() => (running = undefined));
      inBackground(running);
    };
    this.#warnOfFiles();
    const timers = [step, () => inBackground(this.#measureDisk())].map((run) =>
      clock.every(PROBLEM_INTERVAL_MS, run, BACKGROUND),
    );
    const measureState = async (): Promise<void> => {
      this.#stateShare = (await estimateStateBytes(this.#context)) / stateLimitBytes();
    };
    const measure = (): void => inBackground(measureState());
    timers.push(
      clock.after(PROBLEM_INTERVAL_MS, measure, BACKGROUND),
      clock.every(STATE_SIZE_INTERVAL_MS, measure, BACKGROUND),
    );
    return async () => {
      for (const timer of timers) timer.clear();
      stopped.abort();
      await running?.catch(() => undefined);
    };
  }

  #report(): ServerReport {
    const { clock, directory } = this.#parts;
    return {
      TimeMs: Math.round(clock.nowMs()),
      CertificateExpiryMs: overdueCertificateMs(this.#parts),
      LowDisk: this.#isDiskLow ? directory.path : undefined,
      OpenFiles: this.#lackedFiles(),
      StateShare: this.#stateShare,
      LackedImages: this.#context.images?.lacked(),
      NoImageRoom: this.#noImageRoom,
      Snapshots: this.#snapshots?.status(),
    };
  }

  /** The smallest majority of the servers must be able to take all nodes. */
  #lackedFiles(): ServerReport["OpenFiles"] {
    const { raft, state } = this.#context;
    const majority = Math.floor(raft.configuration().filter(({ voter }) => voter).length / 2) + 1;
    const Limit = openFilesMax();
    const Needed = Math.max(OPEN_FILES_MIN, openFilesForNodes(state.count("nodes") / majority));
    return Limit < Needed ? { Limit, Needed } : undefined;
  }

  #warnOfFiles(): void {
    const lacked = this.#lackedFiles();
    if (lacked && !this.#hasWarnedOfFiles)
      this.#context.logger.warn(
        `this server may have ${lacked.Limit} open files, and needs ${lacked.Needed} for the nodes. ` +
          "Raise that limit (LimitNOFILE, or ulimit -n), and restart it",
      );
    this.#hasWarnedOfFiles = lacked !== undefined;
  }

  async #measureDisk(): Promise<void> {
    const { configuration, directory } = this.#parts;
    const space = await diskSpace(directory.path).catch(() => undefined);
    const { freeBytes = Infinity, reserveBytes = 0 } = space ? imageSpace(this.#parts, space.bytes) : {};
    const [FreeMB, ReserveMB] = [Math.floor(freeBytes / MIB), Math.ceil(reserveBytes / MIB)];
    this.#noImageRoom = FreeMB <= ReserveMB ? { Directory: directory.path, FreeMB, ReserveMB } : undefined;
    // A node agent in this process watches the directory itself. Without one, a node's default limits apply.
    if (configuration.client !== undefined) return;
    this.#isDiskLow = (["bytes", "inodes"] as const).some((unit) => {
      const { total = 0, available = 0 } = space?.[unit] ?? {};
      return available < diskLimits(unit, total, undefined)[this.#isDiskLow ? "recovered" : "minFree"];
    });
  }

  async #call<T>(serverID: string, path: string, timeoutMs: number): Promise<T | undefined> {
    const signal = AbortSignal.timeout(timeoutMs);
    const { status, body } = await this.#transport.call(raftIdOf(serverID), peerRequest(path, {}), signal);
    if (status >= 500) throw new Error(`the server has responded with status ${status}`);
    return status === 200 && typeof body === "string" ? (JSON.parse(body) as T) : undefined;
  }
}
