// An agent of 0.2.0 does not mark packets, so after a downgrade the filters of `fail-closed.ts` would drop them all.
// An agent that ends cannot know which release comes next. So it leaves a shell, which removes the filters once the
// firewall has the rules of 0.2.0, the node has no allocation left, or a signal ends the shell.
//
// The shell must last until then. So it has a supervisor, leaves the agent's service, is exempt from the OOM killer,
// and keeps `tc` open in case that is uninstalled. A later agent then uses a route, and could not remove the filters.
// If both are killed, 0.2.0 starts the shell itself, because it runs each file among its secret providers at its start.
import { type ChildProcess, spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { mkdir, writeFile } from "node:fs/promises";
import { dirname } from "node:path";

import { closeDescriptors } from "@steppe/drivers";
import { leaveService, quoted, trySignal } from "@steppe/linux";
import { VXLAN_DEVICE, VXLAN_PORT } from "@steppe/structs";

import { FILTER_REMOVER } from "../fingerprint/secret-providers.js";
import { PROGRAM_PATH, runProgram } from "../network/run-program.js";
import { CHAIN_PREFIX, PROBE } from "./firewall.js";
import type { Layout } from "./layout.js";
import type { LinkState } from "./links.js";

/**
 * `read` returns when the agent has ended. Another MAC address in the neighbor entry is that of a later agent. An agent
 * of 0.2.0 deletes the entry, which tells it apart from a firewall that was saved under 0.2.0.
 */
const SCRIPT = `subnet=$1 mac=$2
trap 'must_exit=1 interrupted=1' HUP INT TERM
while interrupted=; read -r _; [ "$interrupted" ]; do :; done
remove_filters() {
  if tc -V; then tc=tc; else tc=/proc/self/fd/3; fi
  for word in ${VXLAN_DEVICE} $(ip -4 route show root "$subnet"); do
    case $word in veth* | ${VXLAN_DEVICE}) $tc filter del dev "$word" egress pref ${VXLAN_PORT} ;; esac
  done
}
while :; do
  entry=$(ip neighbor show "\${subnet%/*}" dev ${VXLAN_DEVICE} nud permanent)
  case $entry in "" | *$mac*) ;; *)
    tc -V && exit
    [ "$(ip route show table ${VXLAN_PORT})" ] && { remove_filters; exit; } ;;
  esac
  if routes=$(ip -4 route show root "$subnet"); then
    case $routes in *veth*) ;; *) break ;; esac
    [ "$entry" ] || case $(iptables -w -S ${CHAIN_PREFIX}OUTPUT) in *${PROBE.translated}*) ;; *REJECT*) break ;; esac
  fi
  [ "$must_exit" ] && break
  sleep 1
done
ip route flush table ${VXLAN_PORT}
ip rule del pref ${VXLAN_PORT} blackhole
remove_filters`;

/**
 * Starts the shell again after SIGKILL, also after `pkill -9 -f steppe`, which its own command line must not match.
 * `read` returns when it has left the agent's service.
 */
const SUPERVISOR = `trap : HUP INT TERM
echo -1000 >/proc/self/oom_score_adj
command exec 3<"$(command -v tc)"
read -r _
while /bin/sh -c "$SCRIPT" "$NAME" "$@"; [ $? = 137 ]; do sleep 1; done`;

/** It deletes itself, so that no job can name it as a provider. After a reboot there is no device, and no filter. */
const launcher = (subnet: string, mac: string): string => `#!/bin/sh
# Steppe's agent writes this file, with which an earlier release removes the filters of the cluster network.
[ "$1" = fingerprint ] || exit 1
PATH=${quoted(PROGRAM_PATH)}
exec </dev/null >/dev/null 2>&1
rm "$0"
# An agent that was killed during its start can have left its entry without a shell.
ip neighbor change ${subnet.split("/")[0]} lladdr ${mac} dev ${VXLAN_DEVICE} nud permanent
ip link show ${VXLAN_DEVICE} && /bin/sh -c ${[SCRIPT, FILTER_REMOVER, subnet, mac].map(quoted).join(" ")} &
`;

export class FilterRemover {
  readonly #launcherFile: string;
  readonly #mac = `06${randomBytes(5).toString("hex").replace(/../g, ":$&")}`;
  /** Keeps the files of the agent's databases from the shell. */
  #prefix: readonly string[] = [];
  #supervisor: ChildProcess | undefined;
  /** Undefined after `release`. */
  #subnet: string | undefined;
  #launcherSubnet: string | undefined;
  /** The address of this agent's neighbor entry, if the device was last seen with it. */
  #entryAddress: string | undefined;

  constructor(launcherFile: string) {
    this.#launcherFile = launcherFile;
  }

  /** Call this with the device's present entries, so that `watch` need not write one that is there. */
  checkEntry(neighbors: LinkState["neighbors"]): void {
    this.#entryAddress = neighbors.find(({ lladdr }) => lladdr === this.#mac)?.dst;
  }

  /** Starts the shell unless it runs, and makes that of an earlier agent exit. @throws `networkFailed` */
  async watch({ subnet, own }: Layout): Promise<void> {
    this.#prefix = await closeDescriptors(3);
    const neighbor = [own.Assigned, "lladdr", this.#mac, "dev", VXLAN_DEVICE, "nud", "permanent"];
    if (own.Assigned !== this.#entryAddress) await runProgram("ip", ["neighbor", "replace", ...neighbor]);
    if (subnet !== this.#subnet || !this.#supervisor?.pid) await this.#start(subnet);
    // A full disk must not keep the network open. The next call tries again.
    if (subnet !== this.#launcherSubnet) await this.#writeLauncher(subnet).catch(() => undefined);
  }

  async #writeLauncher(subnet: string): Promise<void> {
    await mkdir(dirname(this.#launcherFile), { recursive: true });
    await writeFile(this.#launcherFile, launcher(subnet, this.#mac), { mode: 0o700 });
    this.#launcherSubnet = subnet;
  }

  async #start(subnet: string): Promise<void> {
    const [program, ...args] = [
      ...this.#prefix,
      "/bin/sh",
      "-c",
      SUPERVISOR,
      "tc-filter-supervisor",
      subnet,
      this.#mac,
    ];
    const supervisor = spawn(program, args, {
      env: { PATH: PROGRAM_PATH, SCRIPT, NAME: FILTER_REMOVER },
      cwd: "/",
      detached: true,
      stdio: ["pipe", "ignore", "ignore"],
    });
    this.stop();
    [this.#supervisor, this.#subnet] = [supervisor, subnet];
    // After a failed start there is no `pid`, so the next `watch` tries again.
    supervisor.on("error", () => undefined).unref();
    if (!supervisor.pid) return;
    supervisor.on("exit", (_, signal) => {
      if (supervisor !== this.#supervisor) return;
      // Node has closed the pipe, which the shell takes for the agent's end.
      if (signal && this.#subnet) this.#start(subnet).catch(() => this.stop());
      else this.#supervisor = undefined;
    });
    await leaveService(supervisor.pid);
    supervisor.stdin.on("error", () => undefined).write("\n");
  }

  /** Tells the shell that the agent has ended, whose process may go on. */
  release(): void {
    this.#subnet = undefined;
    this.#supervisor?.stdin?.destroy();
  }

  stop(): void {
    if (this.#supervisor?.pid) trySignal(-this.#supervisor.pid, "SIGKILL");
    this.#supervisor = undefined;
  }
}
