// The user's own `docker` command, which knows their contexts, builders and logins.
import { spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { type FileHandle, open, unlink } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { errors, fileReason } from "../../errors.js";

/** Some releases of Docker ignore SIGTERM while their build plugin runs. */
const KILL_AFTER_MS = 2000;

interface DockerRun {
  /** A file descriptor. By default all output goes to the standard error. */
  readonly output?: number | "ignore";
  readonly input?: string;
  readonly environment?: Readonly<Record<string, string>>;
  /** Ends Docker. Its reason is thrown once Docker has exited. */
  readonly signal?: AbortSignal | undefined;
}

/** `purpose` completes "cannot". @throws unless it succeeds */
export async function runDocker(purpose: string, args: readonly string[], run: DockerRun = {}): Promise<void> {
  const { output = process.stderr.fd, input = "", environment, signal } = run;
  signal?.throwIfAborted();
  const child = spawn("docker", args, { env: { ...process.env, ...environment }, stdio: ["pipe", output, "inherit"] });
  // The exit code says why Docker has not read its input.
  child.stdin?.on("error", () => undefined).end(input);
  const end = (): void => {
    child.kill();
    setTimeout(() => child.kill("SIGKILL"), KILL_AFTER_MS).unref();
  };
  signal?.addEventListener("abort", end);
  try {
    await once(child, "close");
  } catch (error) {
    const reason = `cannot ${purpose}: install Docker on this machine (docker: ${fileReason(error)})`;
    throw errors.invalid({ reason }, error);
  } finally {
    signal?.removeEventListener("abort", end);
  }
  signal?.throwIfAborted();
  if (child.exitCode === 0) return;
  const outcome = `docker ${args[0]} has exited with ${child.exitCode ?? child.signalCode}`;
  throw errors.invalid({ reason: `cannot ${purpose}: ${outcome}. No job was changed` });
}

/** The image's archive, in a file without a name, so that an interrupted command leaves nothing behind. */
export async function saveImage(image: string, signal?: AbortSignal): Promise<FileHandle> {
  // Without a tag, Docker would save all tags of the name.
  const one = /:[^/]*$|^[0-9a-f]{12,}$/.test(image) ? image : `${image}:latest`;
  // The exit code of `save` does not tell a missing image from a full disk.
  await runDocker(`find the image ${one} in your Docker`, ["inspect", "--type=image", "--", one], { output: "ignore" });
  const path = join(tmpdir(), `steppe-image-${randomUUID()}`);
  const file = await open(path, "wx+", 0o600);
  try {
    await unlink(path);
    await runDocker(`save the image into ${tmpdir()} (TMPDIR)`, ["save", "--", one], { output: file.fd, signal });
    return file;
  } catch (error) {
    await file.close();
    throw error;
  }
}
