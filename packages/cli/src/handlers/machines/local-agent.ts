import { execFile } from "node:child_process";
import { existsSync } from "node:fs";
import { promisify } from "node:util";

import { type Configuration, EVERY_ADDRESS } from "@steppe/agent/configuration";
import { withPort } from "@steppe/api";
import { errorMessage } from "@steppe/shared";

import { connectionSettings } from "../../connection-settings.js";
import { Connection } from "../../connection.js";
import { currentContextName, selectContext, writeContext } from "../../contexts.js";
import { Flags } from "../../flags.js";
import type { Invocation } from "../../invocation.js";
import { acceptsConnection } from "../../reachability.js";
import { wait, waitingFor } from "../../waiting/wait.js";
import { setupErrors } from "./errors.js";
import { type LocalMachine, PACKAGE_CONFIG_DIR } from "./local-machine.js";

/** The context with which commands on a machine of the cluster reach its agent. */
const LOCAL_CONTEXT = "local";
const WAIT_MS_MAX = 180_000;

async function systemctl(action: string): Promise<void> {
  await promisify(execFile)("systemctl", [action, "steppe"]).catch((error: unknown) => {
    throw setupErrors.serviceFailed({ action }, error);
  });
}

/** Whether systemd has a service that runs the agent with this machine's configuration. */
async function hasService({ configDir }: LocalMachine): Promise<boolean> {
  if (configDir !== PACKAGE_CONFIG_DIR || !existsSync("/run/systemd/system")) return false;
  return systemctl("cat").then(
    () => true,
    () => false,
  );
}

/** After a reset, the service may be failing and restarting. It must not start with only some of the new files. */
export async function stopService(machine: LocalMachine): Promise<void> {
  if (await hasService(machine)) await systemctl("stop");
}

/**
 * Starts the agent, and returns a connection to it once it is healthy. Undefined if the operator has to start it.
 * Before a restore only the server can be ready, because it refuses a node with the tasks of another cluster.
 */
export async function startLocalAgent(
  invocation: Invocation,
  machine: LocalMachine,
  { bind, region, server }: Configuration,
  { awaitsRestore = false } = {},
): Promise<Connection | undefined> {
  const host = EVERY_ADDRESS.has(bind.http.host) ? "127.0.0.1" : bind.http.host;
  await writeContext({
    name: LOCAL_CONTEXT,
    addresses: [`https://${withPort(host, bind.http.port)}`],
    flags: { "ca-cert": machine.files.caFile, "tls-server-name": `${server ? "server" : "client"}.${region}.nomad` },
    ...(server && { tokenFile: machine.files.tokenFile }),
  });
  if ((currentContextName() ?? LOCAL_CONTEXT) !== LOCAL_CONTEXT)
    invocation.note(`Selecting the context "${LOCAL_CONTEXT}"`);
  await selectContext(LOCAL_CONTEXT);
  if (await hasService(machine)) {
    invocation.note("Starting the service steppe");
    await systemctl("enable");
    await systemctl("start");
  } else if (!(await acceptsConnection(host, bind.http.port))) {
    const next = awaitsRestore ? "" : ", and then repeat this command";
    invocation.out.line(`No systemd service uses this configuration. Start the agent${next}:`);
    invocation.out.line(`\n  steppe agent -config=${machine.configDir}`);
    return undefined;
  }
  const flags = new Flags();
  flags.add("context", LOCAL_CONTEXT);
  return waitFor(invocation, "the agent to be healthy", async () => {
    const api = new Connection(connectionSettings(flags));
    if (awaitsRestore) return api.request("getClusterAuthority").then(() => api);
    const problem = Object.values(await api.request("getAgentHealth")).find((part) => part?.ok === false);
    if (problem) throw new Error(problem.message);
    return api;
  });
}

/** Repeats `probe` until it returns a value. @throws `notReady`, with the probe's last error */
export function waitFor<T>(invocation: Invocation, what: string, probe: () => Promise<T | undefined>): Promise<T> {
  invocation.note(`Waiting for ${what}`);
  return wait(invocation, async (state) => {
    let reason = "";
    const result = await probe().catch((error: unknown) => void (reason = `: ${errorMessage(error)}`));
    if (result !== undefined) return result;
    if (state.hasLasted(WAIT_MS_MAX)) throw setupErrors.notReady({ what, reason });
    return waitingFor();
  });
}
