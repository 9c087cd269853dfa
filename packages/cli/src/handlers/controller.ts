import { existsSync } from "node:fs";
import { join } from "node:path";

import { version } from "@steppe/agent/version";
import { ContainerRunner, HostAgent, ProcessRunner, type Runner } from "@steppe/controller/host-agent";
import { systemClock } from "@steppe/shared";

import { givenSettings, tlsOptions } from "../connection-settings.js";
import { errors } from "../errors.js";
import type { Invocation } from "../invocation.js";

const CONTROLLER = "http://127.0.0.1:9000";
const DIRECTORY = "/var/lib/steppe-host";

/** Runs until a signal arrives or the controller terminates the host. Both give exit code 0. */
export async function runHostAgent(invocation: Invocation): Promise<number> {
  const { flags } = invocation;
  const given = flags.list("controller");
  const controllers = given.length > 0 ? given : [CONTROLLER];
  for (const address of controllers)
    if (!URL.canParse(address) || !/^https?:/.test(address))
      throw errors.flagValue({ flag: "controller", value: address, expected: "http://HOST:PORT or https://HOST:PORT" });
  const directory = flags.text("data-dir") ?? DIRECTORY;
  const log = (line: string): void => invocation.note(`${new Date().toISOString()} ${line}`);
  const agent = new HostAgent({
    controllers,
    ...(controllers.some((address) => address.startsWith("https:")) ? { tls: tlsOptions(givenSettings(flags)) } : {}),
    directory,
    runner: makeRunner(flags.text("runtime") ?? "docker", flags.text("socket"), directory),
    clock: systemClock,
    log,
    serverTypeID: flags.text("server-type") ?? "",
    registrationToken: flags.text("registration-token") ?? process.env["STEPPE_REGISTRATION_TOKEN"] ?? "",
    version: version(),
  });
  for (const signal of ["SIGINT", "SIGTERM"] as const) process.once(signal, () => agent.stop());
  const end = await agent.run();
  log(end === "terminated" ? "the controller has terminated this host" : "stopped");
  return 0;
}

function makeRunner(runtime: string, socket: string | undefined, directory: string): Runner {
  switch (runtime) {
    case "docker":
      return new ContainerRunner(socket ?? "/var/run/docker.sock");
    case "podman":
      return new ContainerRunner(socket ?? podmanSocket());
    case "process":
      return new ProcessRunner(join(directory, "launches"));
    default:
      throw errors.flagValue({ flag: "runtime", value: runtime, expected: "docker, podman or process" });
  }
}

/** The user's rootless Podman socket if it exists, and otherwise the system's. */
function podmanSocket(): string {
  const own = join(process.env["XDG_RUNTIME_DIR"] ?? "/run/user/none", "podman/podman.sock");
  return existsSync(own) ? own : "/run/podman/podman.sock";
}
