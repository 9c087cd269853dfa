import { createSocket, type Socket } from "node:dgram";

import type { AgentQueries } from "./agent-queries.js";
import {
  forwardQuery,
  NO_ERROR,
  NO_SUCH_NAME,
  parseQuery,
  REFUSED,
  responseTo,
  SERVER_FAILURE,
} from "./dns-queries.js";
import type { MeshView } from "./mesh-view.js";
import type { NameServerSettings } from "./messages.js";
import { ignoreError } from "./relay.js";

const VIRTUAL_NAME = /^(.+)\.virtual\.consul$/;
const FORWARDED_MAX = 256;

/**
 * Answers `SERVICE.virtual.consul` with the service's virtual address. Other names of the catalog go to the node agent,
 * and the rest to the forwarders. It has no TCP listener: the tasks' resolv.conf names the forwarders too, and
 * resolvers use those for long answers.
 */
export function nameServer(
  { forwarders, agentDomain }: NameServerSettings,
  view: MeshView,
  agent: AgentQueries,
): Socket {
  let forwarded = 0;
  const server = createSocket("udp4", (bytes, from) => {
    const reply = (response?: Buffer): void => response && server.send(response, from.port, from.address, ignoreError);
    const query = parseQuery(bytes);
    if (!query) return;
    const name = query.question.name.toLowerCase();
    const service = VIRTUAL_NAME.exec(name)?.[1];
    if (service !== undefined) {
      const address = view.virtualAddresses?.get(service);
      return reply(responseTo(query, address === undefined ? NO_SUCH_NAME : NO_ERROR, address));
    }
    const isForAgent = agentDomain !== undefined && name.endsWith(`.${agentDomain}`);
    if (!isForAgent && forwarders.length === 0) return reply(responseTo(query, REFUSED));
    if (forwarded >= FORWARDED_MAX) return;
    forwarded++;
    const done = (response?: Buffer): void => {
      forwarded--;
      reply(response);
    };
    if (isForAgent) agent.query(bytes, (response) => done(response ?? responseTo(query, SERVER_FAILURE)));
    else forwardQuery(bytes, forwarders, done);
  });
  return server;
}
