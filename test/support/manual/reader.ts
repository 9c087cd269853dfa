import { createCluster } from "@steppe/testing";

import { reservePorts } from "../../../packages/testing/src/ports.js";
import { stepsOf } from "./blocks.js";
import { Terminal } from "./terminal.js";

const WITH_ACLS = [
  "docs/operating/policies.md",
  "docs/moving-in/consul-api.md",
  "docs/moving-in/migrate-from-nomad-and-consul.md",
];

/** A cluster in place of the development agent, a terminal that talks to it, and a page's steps with its addresses. */
export async function openPage(page: string, env: Record<string, string> = {}) {
  const ports = await reservePorts(1);
  const configuration = { consul_api: { enabled: true, port: ports.first, dns: { enabled: false } } };
  const cluster = await createCluster({ acl: WITH_ACLS.includes(page), configuration });
  const [server, node] = [cluster.servers[0], cluster.nodes[0]];
  const address = page === "docs/operating/nodes.md" ? (node?.address ?? "") : cluster.address;
  const terminal = new Terminal({ env: { NOMAD_ADDR: address, NOMAD_TOKEN: cluster.token ?? "", ...env } });
  const steps = stepsOf(page).map((block) => ({
    ...block,
    lines: block.lines
      .replaceAll("http://127.0.0.1:4646", cluster.address)
      .replaceAll("http://127.0.0.1:8500", server?.consulAddress ?? ""),
    output: block.output.replaceAll("laptop", node?.name ?? ""),
  }));
  const close = async (): Promise<void> => {
    await terminal[Symbol.asyncDispose]();
    await cluster.stop();
    await ports.release();
  };
  return { cluster, terminal, steps, [Symbol.asyncDispose]: close };
}
