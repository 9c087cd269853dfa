import { execFileSync } from "node:child_process";

import { expect, test } from "@jest/globals";

import { ROOT } from "../../../../test/support/manual/blocks.js";
import { missingPrograms, unlessMissing } from "../../../../test/support/prerequisite.js";
import { findNodeNetworks } from "../../src/network/node-networks.js";
import { quietLogger } from "../fixtures.js";

const { attributes } = await findNodeNetworks({}, quietLogger);

const WRITE_RULES = `
  import { CHAIN_PREFIX, firewallRules, nameChains, probeChain } from "./packages/client/dist/cluster-network/firewall.js";
  import { syncChains } from "./packages/client/dist/network/owned-chains.js";
  const layout = { range: "10.232.0.0/14", subnet: "10.232.1.0/24", gateway: "10.232.1.1", namespaces: new Map() };
  const { filter, nat } = firewallRules({ layout, peers: [], members: [], deadTargets: [] });
  Object.assign(nat.chains, nameChains(new Map([["10.232.15.1", ["10.232.1.3"]]])), probeChain("127.64.0.1"));
  await syncChains(CHAIN_PREFIX, { filter, nat });`;

/** The first check of an agent that finds an allocation with a published port. */
const START_AGENT = `
  import { FirewallWatch } from "./packages/client/dist/network/firewall-watch.js";
  import { systemClock } from "@steppe/shared";
  const list = { name: "nomad", plugins: [{ type: "portmap", capabilities: { portMappings: true } }] };
  const attachment = { list, portMappings: [{ hostPort: 80, containerPort: 80, protocol: "tcp" }] };
  const networks = () => [["a", { attachment, result: { ips: [{ address: "10.232.1.3/24" }] }, status: null }]];
  const watch = new FirewallWatch({ plugins: {}, lists: [], networks, repairMarker: "/run/repair", operatorRules: { read: async () => [] }, clock: systemClock, logger: console });
  watch.check();
  await watch.stop();`;

/** The caller sends its request and closes its sending side. Prints for how many minutes the node tracks that. */
const HALF_CLOSE = `
import ctypes, os, re, subprocess
from socket import *
node = os.open("/proc/self/ns/net", 0)
def enter(namespace): assert ctypes.CDLL(None).setns(namespace, 0) == 0
enter(os.open("/run/netns/3", 0)); listener = create_server(("", 80))
enter(os.open("/run/netns/2", 0)); caller = create_connection(("10.232.15.1", 80), 20)
server, _ = listener.accept()
caller.shutdown(SHUT_WR)
enter(node)
dump = ["conntrack", "--dump", "--proto", "tcp", "--sport", str(caller.getsockname()[1])]
while not (entry := re.search(r"(\\d+) CLOSE_WAIT", subprocess.run(dump, capture_output=True, text=True).stdout)): pass
print(-(-int(entry[1]) // 60))`;

/** Node has no raw sockets. The server sends a segment far ahead of the window, and then its response. */
const CALL = `
import ctypes, os, struct
from socket import *
def enter(name): assert ctypes.CDLL(None).setns(os.open("/run/netns/" + name, 0), 0) == 0
enter("3"); listener, raw = create_server(("", 80)), socket(AF_INET, SOCK_RAW, IPPROTO_TCP)
enter("2"); caller = create_connection(("10.232.15.1", 80), 20)
server, _ = listener.accept()
while (packet := raw.recv(99))[33] != 16: pass
port, _, seq, ack = struct.unpack("!HHII", packet[20:32])
header = struct.pack("!HHIIBBH", 80, port, (ack + 2**30) % 2**32, seq, 80, 16, 999)
checksum = -(int.from_bytes(packet[12:20] + header, "big") + 26) % 65535
raw.sendto(header + struct.pack("!HH", checksum, 0), ("10.232.1.2", 0))
try: server.send(b"response"); print(caller.recv(99).decode())
except ConnectionError: print("reset")`;

const NETWORK = `mount -t tmpfs tmp /run; ip link set lo up; echo 1 >/proc/sys/net/ipv4/ip_forward
  for at in 2 3; do
    ip netns add $at; ip link add veth$at up type veth peer name eth0 netns $at
    ip address add 10.232.1.1 peer 10.232.1.$at dev veth$at
    ip -n $at address add 10.232.1.$at peer 10.232.1.1 dev eth0
    ip -n $at link set eth0 up; ip -n $at route add default via 10.232.1.1
  done`;

const PUBLISH = "iptables -t nat -A PREROUTING -d 10.232.15.1 -j DNAT --to-destination 10.232.1.3";

/** In `steps`, `agent` runs the given module and `call` makes one connection. */
function run(module: string, steps: string, call = CALL): string {
  const script = `${NETWORK}; agent() { "$0" --input-type=module -e "$MODULE"; }; call() { python3 -c "$CALL"; }; ${steps}`;
  const options = { cwd: ROOT, env: { ...process.env, MODULE: module, CALL: call }, timeout: 60_000 };
  return execFileSync("unshare", ["--net", "--mount", "sh", "-ec", script, process.execPath], options).toString();
}

unlessMissing(attributes["steppe.bridge.missing"] ?? missingPrograms("python3")).describe(
  "a segment outside the window",
  () => {
    test("resets a connection to a name only without the rules in FORWARD", () => {
      expect(run(WRITE_RULES, "agent; call; iptables -F FORWARD; call")).toBe("response\nreset\n");
    });

    test("resets a connection to a published port only until the agent starts", () => {
      expect(run(START_AGENT, `${PUBLISH}; call; agent; call`)).toBe("reset\nresponse\n");
    });
  },
);

unlessMissing(attributes["steppe.bridge.missing"] ?? missingPrograms("python3", "conntrack")).describe(
  "a half-closed connection",
  () => {
    const SETTINGS = "/proc/sys/net/netfilter/nf_conntrack";

    test("is tracked for an hour, unless the conntrack table is filling up", () => {
      // The real limit is shared with the whole machine.
      const shrinkTable = `echo 4 >/run/max; mount --bind /run/max ${SETTINGS}_max`;
      const steps = `call; agent; call; ${shrinkTable}; agent; call; umount ${SETTINGS}_max; agent; call`;
      expect(run(START_AGENT, `${PUBLISH}; ${steps}`, HALF_CLOSE)).toBe("1\n60\n1\n60\n");
    });

    test("keeps the time that the operator has set", () => {
      const steps = `echo 300 >${SETTINGS}_tcp_timeout_close_wait; agent; call`;
      expect(run(START_AGENT, `${PUBLISH}; ${steps}`, HALF_CLOSE)).toBe("5\n");
    });
  },
);
