import { execFile } from "node:child_process";
import { writeFile } from "node:fs/promises";
import * as path from "node:path";

import { destinationOf, type DestinationRule, permittedAddresses } from "@steppe/shared/destinations";

import { withCheckingProxy } from "./checking-proxy.js";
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

/** How Git may reach other machines. */
interface GitAccess {
  /** Never `ext`, which would run commands, or `file`, which would read the node's files. */
  readonly protocols: string;
  readonly sshCommand: string | undefined;
  readonly proxy?: string;
}

/** Clones a Git repository with its submodules. Options: `ref`, `depth`, and `sshkey`, a private key in base64. */
export async function cloneGit(source: Source, clone: Clone): Promise<void> {
  const { workDirectory, isLocal, destinationRule: rule } = clone;
  const { sshkey } = source.options;
  const ssh = sshkey ? await keyCommand(sshkey, workDirectory) : process.env["GIT_SSH_COMMAND"];
  if (rule === undefined) return await runClone(source, clone, { protocols: "http:https:ssh:git", sshCommand: ssh });
  // Git follows redirects and submodules by itself. So HTTPS goes through a proxy, and SSH only to the source's server.
  const url = isLocal ? undefined : new URL(source.address);
  if (url && !["https:", "ssh:"].includes(url.protocol))
    throw new Error(`${CONFINED} Git only over https:// or ssh://`);
  const sshCommand = url?.protocol === "ssh:" ? `${ssh ?? "ssh"} ${await fixedSshTarget(url, rule)}` : undefined;
  const protocols = sshCommand ? "https:ssh" : "https";
  await withCheckingProxy(rule, (proxy) => runClone(source, clone, { protocols, sshCommand, proxy }));
}

/** The options that send every connection of `ssh` to the URL's server. The first value of an option counts. */
async function fixedSshTarget(url: URL, rule: DestinationRule): Promise<string> {
  const { host, port } = destinationOf(url);
  // A shell reads these options.
  if (!/^[\w.:-]+$/.test(host)) throw new Error("the host's name has an invalid character");
  const [{ address }] = await permittedAddresses({ host, port }, rule);
  return `-o HostName=${address} -o Port=${port} -o 'HostKeyAlias=${port === 22 ? host : `[${host}]:${port}`}'`;
}

async function runClone({ address, options }: Source, clone: Clone, access: GitAccess): Promise<void> {
  const { directory, timeoutMs, isLocal } = clone;
  const { protocols, sshCommand, proxy } = access;
  const { ref, depth } = options;
  if (ref?.startsWith("-")) throw new Error(`invalid ref ${ref}: it must not begin with "-"`);
  if (depth !== undefined && !/^\d+$/.test(depth)) throw new Error(`depth ${depth} is not a whole number`);
  const environment = {
    ...process.env,
    GIT_TERMINAL_PROMPT: "0",
    GIT_ALLOW_PROTOCOL: `${protocols}${isLocal ? ":file" : ""}`,
    ...(sshCommand && { GIT_SSH_COMMAND: sshCommand }),
    ...(proxy && { no_proxy: "", NO_PROXY: "" }),
  };
  const settings = proxy ? ["-c", `http.proxy=${proxy}`] : [];
  const git = (...args: string[]): Promise<void> => run("git", [...settings, ...args], environment, timeoutMs);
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
    [...settings, "-C", directory, "submodule", "--quiet", "update", "--init", "--recursive", ...shallow],
    { ...environment, GIT_ALLOW_PROTOCOL: protocols },
    timeoutMs,
  );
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
