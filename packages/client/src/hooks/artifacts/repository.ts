import { execFile } from "node:child_process";
import { writeFile } from "node:fs/promises";
import * as path from "node:path";

import { destinationOf, type DestinationRule, permittedAddresses } from "@steppe/shared/destinations";

import type { Source } from "./source.js";

const CONFINED = "a namespace that forbids the node's network can use";

interface Clone {
  /** The directory to clone into. It must not exist yet. */
  readonly directory: string;
  /** A scratch directory for files such as the SSH key. */
  readonly workDirectory: string;
  readonly timeoutMs: number;
  /** The address is a local directory that the job is allowed to read. */
  readonly isLocal: boolean;
  readonly destinationRule: DestinationRule | undefined;
}

/** Clones a Git repository with its submodules. Options: `ref`, `depth`, and `sshkey`, a private key in base64. */
export async function cloneGit({ address, options }: Source, clone: Clone): Promise<void> {
  const { directory, timeoutMs, workDirectory, isLocal } = clone;
  const { ref, depth, sshkey } = options;
  if (ref?.startsWith("-")) throw new Error(`invalid ref ${ref}: it must not begin with "-"`);
  if (depth !== undefined && !/^\d+$/.test(depth)) throw new Error(`depth ${depth} is not a whole number`);
  const protocols = await remoteProtocols(address, clone);
  const environment = {
    ...process.env,
    // Git must not prompt. Protocols are limited, because `ext::` would run commands and `file` would read the node's
    // files.
    GIT_TERMINAL_PROMPT: "0",
    GIT_ALLOW_PROTOCOL: `${protocols}${isLocal ? ":file" : ""}`,
    ...(sshkey && { GIT_SSH_COMMAND: await keyCommand(sshkey, workDirectory) }),
  };
  const git = (...args: string[]): Promise<void> => run("git", args, environment, timeoutMs);
  if (depth === undefined || depth === "0") {
    await git("clone", "--quiet", "--", address, directory);
    if (ref) await git("-C", directory, "checkout", "--quiet", ref);
  } else {
    // The ref may be a commit, which `clone --branch` does not accept.
    await git("init", "--quiet", directory);
    await git("-C", directory, "remote", "add", "origin", address);
    await git("-C", directory, "fetch", "--quiet", "--depth", depth, "origin", ref || "HEAD");
    await git("-C", directory, "checkout", "--quiet", "FETCH_HEAD");
  }
  const shallow = depth === undefined || depth === "0" ? [] : ["--depth", depth];
  await run(
    "git",
    ["-C", directory, "submodule", "--quiet", "update", "--init", "--recursive", ...shallow],
    { ...environment, GIT_ALLOW_PROTOCOL: protocols },
    timeoutMs,
  );
}

/**
 * Git follows redirects and submodules by itself, to addresses that no rule can check. Under a rule it therefore gets
 * only the protocols in which a server must prove its name, or demands a key.
 */
async function remoteProtocols(address: string, { isLocal, destinationRule }: Clone): Promise<string> {
  if (destinationRule === undefined) return "http:https:ssh:git";
  if (!isLocal) {
    const url = new URL(address);
    if (!["https:", "ssh:"].includes(url.protocol)) throw new Error(`${CONFINED} Git only over https:// or ssh://`);
    await permittedAddresses(destinationOf(url), destinationRule);
  }
  return "https:ssh";
}

/** Clones a Mercurial repository. Option: `rev`. */
export async function cloneMercurial({ address, options: { rev } }: Source, clone: Clone): Promise<void> {
  if (rev?.startsWith("-")) throw new Error(`invalid revision ${rev}: it must not begin with "-"`);
  // Mercurial cannot be kept to certain protocols.
  if (clone.destinationRule) throw new Error(`${CONFINED} no Mercurial: download an archive over HTTP`);
  const revision = rev ? ["--updaterev", rev] : [];
  await run(
    "hg",
    ["clone", "--quiet", "--noninteractive", ...revision, "--", address, clone.directory],
    process.env,
    clone.timeoutMs,
  );
}

async function keyCommand(key: string, directory: string): Promise<string> {
  const file = path.join(directory, "key");
  // Users often forget to write "+" as %2B in a query, which turns it into a space.
  await writeFile(file, Buffer.from(key.replaceAll(" ", "+"), "base64"), { mode: 0o600 });
  return `ssh -i '${file}' -o IdentitiesOnly=yes -o StrictHostKeyChecking=accept-new -o BatchMode=yes`;
}

function run(program: string, args: readonly string[], env: NodeJS.ProcessEnv, timeout: number): Promise<void> {
  return new Promise((resolve, reject) => {
    execFile(program, [...args], { env, timeout }, (error, _out, text) => {
      if (!error) resolve();
      else if (error.code === "ENOENT") reject(new Error(`${program} is not installed on this node`));
      else reject(new Error(text.trim() || error.message));
    });
  });
}
