import { errors } from "../../errors.js";
import type { Invocation } from "../../invocation.js";
import { nodeCertificate } from "../cluster/tls.js";
import { requestIntroduction } from "./node-identities.js";

const NAME = /^[A-Za-z0-9][A-Za-z0-9._-]{0,127}$/;
const PATH = /^\/[A-Za-z0-9._/-]+$/;
const INTRODUCTION_TTL = "30m";
const PACKAGE_DATA_DIRECTORY = "/var/lib/steppe";
/** The first line of a server block in HCL or in JSON, for `grep -E`. */
const SERVER_BLOCK = String.raw`^\s*"?server"?\s*=?\s*(\{|$)|"server"\s*:\s*([{[]|$)`;

/** `node add` prints a script that configures one machine as a node of this cluster. The script contains secrets. */
export async function printNodeScript(invocation: Invocation): Promise<number> {
  const { api, flags, out } = invocation;
  const name = invocation.arg(0);
  const pool = flags.text("node-pool") ?? "default";
  const directory = flags.text("config-dir") ?? "/etc/steppe";
  const dataDirectory = flags.text("data-dir") ?? PACKAGE_DATA_DIRECTORY;
  // These values go into a shell script that runs as root, so only safe characters are allowed.
  for (const [flag, text, pattern, expected] of [
    ["NAME", name, NAME, "letters, digits, dots, hyphens and underscores"],
    ["node-pool", pool, NAME, "the name of a node pool"],
    ["config-dir", directory, PATH, "an absolute path"],
    ["data-dir", dataDirectory, PATH, "an absolute path"],
  ] as const)
    if (!pattern.test(text)) throw errors.flagValue({ flag, expected, value: text });
  const { ServerRegion: region, ServerDC: datacenter, Members: members } = await api.request("listMembers");
  const servers = members
    .filter(({ Status, Tags }) => Status === "alive" && Tags?.["region"] === region)
    .map(({ Tags }) => Tags?.["http_addr"] ?? "");
  const certificate = api.address.startsWith("https:") ? await nodeCertificate(invocation, region) : undefined;
  const TTL = flags.text("ttl") ?? INTRODUCTION_TTL;
  const introduction = await requestIntroduction(invocation, { NodeName: name, NodePool: pool, TTL });
  const setup = { name, region, datacenter: flags.text("dc") ?? datacenter, pool, directory, dataDirectory };
  const files = { "agent.hcl": configuration(setup, servers, introduction, certificate !== undefined), ...certificate };
  out.line(script(setup, files));
  return 0;
}

interface NodeSetup {
  readonly name: string;
  readonly region: string;
  readonly datacenter: string;
  readonly pool: string;
  readonly directory: string;
  readonly dataDirectory: string;
}

function configuration(setup: NodeSetup, servers: readonly string[], introduction: string, secure: boolean): string {
  const { name, region, datacenter, pool, directory, dataDirectory } = setup;
  const text = (value: string): string => JSON.stringify(value);
  const tls = `
tls {
  http      = true
  ca_file   = ${text(`${directory}/ca.pem`)}
  cert_file = ${text(`${directory}/agent.pem`)}
  key_file  = ${text(`${directory}/agent-key.pem`)}
}
`;
  return `name       = ${text(name)}
region     = ${text(region)}
datacenter = ${text(datacenter)}
data_dir   = ${text(dataDirectory)}

client {
  enabled     = true
  node_pool   = ${text(pool)}
  servers     = [${servers.map(text).join(", ")}]
  intro_token = ${text(introduction)}
}
${secure ? tls : ""}`;
}

/**
 * A server that is configured as a node loses its vote, or presents a node's certificate, and the second such server
 * ends the quorum. The Debian package's own configuration has a server block too. While that file is unchanged and has
 * never run, the machine is new, and the file is removed.
 */
function refuseServers({ directory, dataDirectory }: NodeSetup): string {
  return `refuse() {
  cat >&2 <<END
This machine is a server: $1. Nothing was changed.
A server that also runs jobs needs no script: its node uses the server's certificate (docs/operating/cluster.md, "Secure the servers").
To make the machine a node only, remove the server from its cluster, reset the machine (docs/operating/cluster.md), and delete
the server block from its configuration. Then run this script again.
END
  exit 1
}
is_unused_default() {
  [ ! -d ${PACKAGE_DATA_DIRECTORY}/raft ] &&
    dpkg-query --show --showformat='\${Conffiles}' steppe 2>/dev/null | grep -qF " $1 $(md5sum <"$1" | cut -c1-32)"
}
[ ! -d ${dataDirectory}/raft ] || refuse "${dataDirectory} has Raft data"
default=
for file in ${directory}/*.hcl ${directory}/*.json; do
  grep -qsE '${SERVER_BLOCK}' "$file" || continue
  is_unused_default "$file" || refuse "$file has a server block"
  default=$file
done
[ -z "$default" ] || rm "$default"`;
}

function script(setup: NodeSetup, files: Readonly<Record<string, string>>): string {
  const { name, directory } = setup;
  const written = Object.entries(files).map(
    ([file, text]) => `cat >${directory}/${file} <<'END_OF_FILE'\n${text.trimEnd()}\nEND_OF_FILE`,
  );
  return `#!/bin/sh
# Makes this machine the node ${name}. Secret: it holds what the node proves itself with.
set -eu
${refuseServers(setup)}
umask 077
mkdir -p ${directory}
${written.join("\n")}
echo "Now run: steppe agent -config=${directory}/agent.hcl"`;
}
