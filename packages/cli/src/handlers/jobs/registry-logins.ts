import { createInterface } from "node:readline";

import { errorMessage, StatusError } from "@steppe/shared";
import {
  hostOfLoginPath,
  namesRegistry,
  REGISTRY_LOGINS_PREFIX,
  registryHostOf,
  registryLoginPath,
} from "@steppe/structs";

import { errors } from "../../errors.js";
import { timeText } from "../../formatting.js";
import type { Invocation } from "../../invocation.js";
import { acceptsLogin } from "./registry-check.js";

export async function logIn(invocation: Invocation): Promise<number> {
  const { api, flags, out } = invocation;
  const [username, isPiped] = [flags.text("username"), flags.switch("password-stdin")];
  const skipsCheck = flags.switch("no-verify");
  const { host, path } = registryOf(invocation);
  if (!username) throw errors.usage({ expected: "-username NAME", command: "steppe registry login" });
  if (!isPiped && !process.stdin.isTTY)
    throw errors.usage({ expected: "-password-stdin, or a terminal", command: "steppe registry login" });
  const password = isPiped ? invocation.readFile("-").replace(/\r?\n$/, "") : await askForPassword();
  if (password === "") throw errors.invalid({ reason: "the password is empty, so nothing was stored" });
  // The nodes may reach a registry that this machine does not, so only a refusal is an error.
  const accepted = skipsCheck
    ? undefined
    : await acceptsLogin(host, username, password).catch((error: unknown) =>
        invocation.note(`The login could not be tried at ${host}: ${errorMessage(error)}`),
      );
  if (accepted === false)
    throw errors.invalid({
      reason: `${host} has refused the login, so nothing was stored. If it is right, add -no-verify`,
    });
  const verdict = accepted === true ? "The registry accepts it" : "The next pull tries it";
  await api.request("putVariable", { path, body: { Items: { username, password } } }).catch(explain);
  out.line(`Stored the login for ${host} in namespace "${api.namespace ?? "default"}". ${verdict}`);
  return 0;
}

export async function logOut(invocation: Invocation): Promise<number> {
  const { api, out } = invocation;
  const { host, path } = registryOf(invocation);
  const stored = await api.request("listVariables", { query: { prefix: path } }).catch(explain);
  await api.request("deleteVariable", { path }).catch(explain);
  const namespace = `namespace "${api.namespace ?? "default"}"`;
  const existed = stored.some(({ Path }) => Path === path);
  out.line(existed ? `Deleted the login for ${host} in ${namespace}` : `There is no login for ${host} in ${namespace}`);
  return 0;
}

export async function listLogins({ api, out }: Invocation): Promise<number> {
  const stored = await api.request("listVariables", { query: { prefix: REGISTRY_LOGINS_PREFIX } }).catch(explain);
  const rows = stored.map(({ Path, Namespace, ModifyTime }) => [
    hostOfLoginPath(Path),
    Namespace,
    timeText(ModifyTime),
  ]);
  if (rows.length === 0) out.line("No logins found");
  else out.table(["Registry", "Namespace", "Stored"], rows);
  return 0;
}

/** The error omits the argument, which may be a URL with a password. */
function registryOf(invocation: Invocation): { host: string; path: string } {
  const given = invocation
    .arg(0)
    .replace(/^https?:\/\//, "")
    .replace(/(\/v[12])?\/?$/, "");
  const host = registryHostOf(`${given}/`);
  const path = namesRegistry(`${given}/`) && !given.includes("/") ? registryLoginPath(host) : undefined;
  if (path !== undefined) return { host, path };
  const expected = "a host without a path, such as ghcr.io, docker.io or registry.example.com:5000";
  throw errors.usage({ expected, command: `steppe ${invocation.command.name}` });
}

/** Without an output stream, readline shows nothing of what is typed. */
async function askForPassword(): Promise<string> {
  const readline = createInterface({ input: process.stdin, terminal: true });
  process.stderr.write("Password: ");
  const password = await new Promise<string>((resolve) => readline.on("line", resolve).on("close", () => resolve("")));
  readline.close();
  process.stderr.write("\n");
  return password;
}

function explain(error: unknown): never {
  if (!(error instanceof StatusError)) throw error;
  if (error.message.includes("are valid paths"))
    throw errors.invalid({ reason: "the servers need an upgrade to store logins" }, error);
  if (error.statusCode !== 403) throw error;
  const rule = `variables { path "${REGISTRY_LOGINS_PREFIX}*" { capabilities = ["write", "list", "destroy"] } }`;
  throw errors.invalid({ reason: `${error.message}. For logins, add to the namespace's rule: ${rule}` }, error);
}
