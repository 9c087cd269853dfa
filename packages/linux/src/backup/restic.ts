import { PassThrough, type Writable } from "node:stream";

import { defineErrors } from "@steppe/shared";

import { runChild } from "./child-program.js";
import { type Confinement, confined } from "./confinement.js";
import {
  findRestic,
  parseMessage,
  type ResticAccess,
  type ResticOutcome,
  type ResticRun,
  runRestic,
} from "./restic-run.js";
import type { Tree } from "./survey.js";

const errors = defineErrors({
  resticFailed: { message: "restic {command}: {reason}" },
  wrongBackupKey: { message: "the repository was created with another key file" },
});

const Exit = { incomplete: 3, noRepository: 10, wrongPassword: 12 } as const;
const STALL_MS = { request: 20_000, transfer: 60_000, stream: 180_000 };
/** The path of a directory in its snapshot. */
const VOLUME = "/volume";
const FORGET_BATCH = 1000;

export interface ResticOptions extends Pick<ResticRun, "signal" | "onProgress"> {
  /** Confines restic: see `Confinement`. Its own files are then in memory, so it works on a full disk. */
  readonly root?: string;
  /** For `forget` and `check` of a restic that is not confined. Other commands then write nothing to this disk. */
  readonly cacheDirectory?: string;
  /** Words to put before each command. */
  readonly prefix?: readonly string[];
}

type Run = Partial<Pick<ResticRun, "input" | "output" | "stallMs">> &
  Pick<Confinement, "read" | "write"> & { readonly accepts?: (outcome: ResticOutcome) => boolean };

/** One repository. Readers take no lock, so that the lock of a dead machine delays no restore. */
export class Restic {
  constructor(
    private readonly access: ResticAccess,
    private readonly options: ResticOptions,
  ) {}

  async create(): Promise<void> {
    await this.#run(["init"], { stallMs: STALL_MS.request });
  }

  /** Removes the locks of processes that have died. Returns false if there is no repository. */
  async unlock(): Promise<boolean> {
    const accepts = ({ code }: ResticOutcome): boolean => code === Exit.noRepository;
    return (await this.#run(["unlock"], { stallMs: STALL_MS.request, accepts })).code === 0;
  }

  /** Reads a file, and writes and deletes a lock. */
  async probe(): Promise<void> {
    await this.#run(["cat", "config"], { stallMs: STALL_MS.request });
  }

  /** Empty if there is no repository. */
  async snapshots(): Promise<{ id: string; time: string; tags?: string[] }[]> {
    const accepts = ({ code }: ResticOutcome): boolean => code === Exit.noRepository;
    const { code, result } = await this.#run(["snapshots", "--no-lock"], { stallMs: STALL_MS.request, accepts });
    return code === 0 ? (JSON.parse(result) as Awaited<ReturnType<Restic["snapshots"]>>) : [];
  }

  /** Saves one file, and resolves with the snapshot's ID. */
  saveStream(name: string, input: AsyncIterable<Uint8Array | string>, tags: readonly string[]): Promise<string> {
    return this.#backUp(["--stdin", `--stdin-filename=${name}`], tags, { input, stallMs: STALL_MS.stream });
  }

  /** Unless `rereads`, a file is skipped if the last snapshot with these tags has its inode, size and change time. */
  saveTree({ directory, without }: Tree, tags: readonly string[], { rereads }: { rereads: boolean }): Promise<string> {
    const excluded = without === undefined ? [] : [`--exclude=${VOLUME}${without}/*`];
    return this.#backUp([VOLUME, ...excluded, rereads ? "--force" : "--group-by=host,paths,tags"], tags, {
      read: { [VOLUME]: directory },
      accepts: ({ code, hasFileErrors }) => code === Exit.incomplete && !hasFileErrors,
    });
  }

  /** Makes the directory equal to a snapshot of `saveTree`. Files that it has are compared by their content. */
  async restoreTree(snapshot: string, directory: string, { readsBack }: { readsBack: boolean }): Promise<void> {
    const flags = ["--no-lock", "--target=/target", "--delete", "--overwrite=always", "--sparse"];
    const write = { [`/target${VOLUME}`]: directory };
    await this.#run(["restore", ...flags, ...(readsBack ? ["--verify"] : []), "--", snapshot], { write });
  }

  /** Writes the file of `saveStream`. */
  async restoreStream(snapshot: string, name: string, output: Writable): Promise<void> {
    await this.#run(["dump", "--no-lock", "--", snapshot, `/${name}`], { output });
  }

  /** Deletes the snapshots, and the data that only they have. */
  async forget(snapshots: readonly string[]): Promise<void> {
    // Of two copies of a blob, restic keeps one without reading it. A node could have added a false one.
    const hasCopies = snapshots.length > 0 && (await this.#hasDuplicateBlobs());
    const reason = hasCopies ? await this.check("1/1") : "";
    if (reason !== "") throw errors.resticFailed({ command: "forget", reason });
    // Copies that stayed would have all data read again each time.
    const flags = ["--prune", ...(hasCopies ? ["--max-unused=0"] : [])];
    for (let at = 0; at < snapshots.length; at += FORGET_BATCH)
      await this.#run(["forget", ...flags, "--", ...snapshots.slice(at, at + FORGET_BATCH)], {});
  }

  /** Reads a part of the stored data, such as `1/8`. Resolves with the damage, or "". */
  async check(part: string): Promise<string> {
    const accepts = ({ result }: ResticOutcome): boolean => Boolean(parseMessage(result).num_errors);
    const { code } = await this.#run(["check", "--no-lock", `--read-data-subset=${part}`], { accepts });
    return code === 0 ? "" : "`restic check --read-data` finds errors, and says how to repair them";
  }

  async #hasDuplicateBlobs(): Promise<boolean> {
    const blobs = new PassThrough();
    let found = false;
    // `sort` keeps a list of millions out of this process. Its failure counts as a duplicate.
    const script = "{ sort --buffer-size=32M || { cat >/dev/null; echo; echo; }; } | uniq -d";
    await Promise.all([
      runChild(["sh", "-c", script], { signal: this.options.signal, input: blobs, onLine: () => (found = true) }),
      this.#run(["list", "blobs", "--no-lock"], { output: blobs }).finally(() => blobs.end()),
    ]);
    return found;
  }

  async #backUp(args: readonly string[], tags: readonly string[], run: Run): Promise<string> {
    const { result } = await this.#run(
      ["backup", "--retry-lock=30s", ...tags.map((tag) => `--tag=${tag}`), ...args],
      run,
    );
    const { snapshot_id: id } = parseMessage(result);
    if (!id) throw errors.resticFailed({ command: "backup", reason: "it has saved no snapshot" });
    return id;
  }

  async #run(args: readonly string[], run: Run): Promise<ResticOutcome> {
    const { access, options } = this;
    const { root, prefix = [] } = options;
    const cacheDirectory = root ? "/tmp/cache" : ["forget", "check"].includes(args[0] ?? "") && options.cacheDirectory;
    const program = await findRestic(options.signal);
    const write = { ...run.write, ...(access.Location.startsWith("/") && { [access.Location]: access.Location }) };
    const confinement = root === undefined ? [] : confined({ ...run, root, write, program });
    const cache = cacheDirectory ? [`--cache-dir=${cacheDirectory}`, "--cleanup-cache"] : ["--no-cache"];
    const command = [...prefix, ...confinement, program, "--json", ...cache, ...args];
    const outcome = await runRestic(command, access, { stallMs: STALL_MS.transfer, ...options, ...run });
    if (outcome.code === 0 || run.accepts?.(outcome)) return outcome;
    if (outcome.code === Exit.wrongPassword) throw errors.wrongBackupKey();
    throw errors.resticFailed({ command: args[0] ?? "", reason: outcome.reason });
  }
}
