// From a check's first failed request until DNS no longer has the instance. The service is registered with a node's
// agent through Consul's API, and that agent runs the check and responds to the DNS queries.
import { Resolver } from "node:dns/promises";
import { once } from "node:events";
import { createServer } from "node:http";

import { checkedPut, until } from "../api.mjs";
import { CONSUL } from "../cluster.mjs";
import { describeNode, startAgent, startNodeAgent } from "../node-agents.mjs";
import { nodeSecurity } from "../security.mjs";
import { durationMs, medianOf } from "./timing.mjs";

const RULES = 'service_prefix "" { policy = "write" }\nnode_prefix "" { policy = "write" }';
const POLL = { intervalMs: 1 };

const tokenHeader = (token) => `X-Consul-Token: ${token}\r\n`;

/** An agent refuses writes until it has started, and Consul's ACLs start some seconds after its election. */
async function putWhenReady(...request) {
  let cause;
  const attempt = () =>
    checkedPut(...request).then(
      (json) => ({ json }),
      (error) => void (cause = error),
    );
  const { json } = await until("an agent", attempt).catch(() => Promise.reject(cause));
  return json;
}

export async function startCatalog(cluster) {
  await cluster.start();
  const token = await createConsulToken((await cluster.leaderFirst())[0]);
  const node = describeNode(cluster);
  const [serf, http, dnsPort] = [node.port + 2, node.port + 3, node.port + 4];
  if (cluster.script === CONSUL) {
    const { tls, acl } = nodeSecurity(cluster);
    const security = { tls, acl: { ...acl, tokens: { default: token } } };
    startAgent(cluster, node, cluster.consulConfiguration(node, { http, serf_lan: serf, dns: dnsPort }, security));
  } else {
    const api = { enabled: true, port: http, acl_token: token, dns: { port: dnsPort } };
    startNodeAgent(cluster, { extra: { consul_api: api } });
  }
  return { agent: `https://127.0.0.1:${http}`, nameServer: `127.0.0.1:${dnsPort}`, token };
}

async function createConsulToken({ address, consul }) {
  const management = tokenHeader((await putWhenReady(address, "/v1/acl/bootstrap", {})).SecretID);
  await checkedPut(consul, "/v1/acl/policy", { Name: "bench", Rules: RULES }, management);
  return (await checkedPut(consul, "/v1/acl/token", { Policies: [{ Name: "bench" }] }, management)).SecretID;
}

export const dns = {
  name: "dns",
  label: () => "a failed check until DNS drops the instance",
  async measure({ agent, nameServer, token }, { samples }) {
    const resolver = new Resolver();
    resolver.setServers([nameServer]);
    const register = (service) => putWhenReady(agent, "/v1/agent/service/register", service, tokenHeader(token));
    const listedPorts = async (name) => (await resolver.resolveSrv(`${name}.service.consul`)).map(({ port }) => port);
    const instances = await Promise.all(Array.from({ length: samples }, (_, index) => startInstance(`web-${index}`)));
    try {
      for (const { name, port } of instances) {
        // A second instance stays, so that an error never counts as a dropped instance.
        await register({ Name: name, ID: `${name}-other`, Port: 1 });
        await register({ Name: name, Port: port, Check: { HTTP: `http://127.0.0.1:${port}/`, Interval: "1s" } });
      }
      for (const { name } of instances)
        await until(`${name} twice in DNS`, async () => (await listedPorts(name).catch(() => [])).length === 2);
      return await medianOf(samples, async (index) => {
        const { name, port, fail } = instances[index];
        const isDropped = async () => !(await listedPorts(name)).includes(port);
        await fail();
        return durationMs(() => until(`${name} once in DNS`, isDropped, POLL));
      });
    } finally {
      for (const { server } of instances) server.close().closeAllConnections();
    }
  },
};

/** A web server that passes its check until `fail` is called. `fail` resolves when a check has got the first error. */
async function startInstance(name) {
  let status = 200;
  const server = createServer((_, response) => response.writeHead(status).end());
  await once(server.listen(0, "127.0.0.1"), "listening");
  const fail = () => {
    status = 500;
    return once(server, "request", { signal: AbortSignal.timeout(30_000) });
  };
  return { name, server, port: server.address().port, fail };
}
