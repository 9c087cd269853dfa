// The DNS records from which the ingress learns a route's instances. Caddy accepts only names as the targets of SRV
// records, so a target spells its address, as in `10-0-0-7.ip` and `fd00__7.ip`.
import { isIP } from "node:net";

import dns from "dns-packet";

import { parseQuery } from "./dns-queries.js";

/** Go's resolver reads no more from a Unix socket. */
const RESPONSE_BYTES_MAX = 1232;
const ROUTE_NAME = /^[\w-]+(\.[\w-]+)+$/;

/** A route's instances as `ADDRESS:PORT`, separated by spaces. */
type ReadRoute = (name: string) => string;

/** Undefined if the query is malformed. Of more instances than fit, the response has those from `rotation` on. */
export function answerIngressQuery(bytes: Buffer, readRoute: ReadRoute, rotation: number): Buffer | undefined {
  const query = parseQuery(bytes);
  if (!query) return undefined;
  const { id, question } = query;
  const name = question.name.toLowerCase();
  if (!ROUTE_NAME.test(name)) return undefined;
  const answers: dns.Answer[] = [];
  const flags = dns.AUTHORITATIVE_ANSWER | dns.RECURSION_AVAILABLE;
  const response: dns.Packet = { id, type: "response", flags, questions: [question], answers };
  if (question.type !== "SRV") return dns.encode({ ...response, answers: addressRecords(name, question.type) });
  const instances = readRoute(name).split(" ").filter(Boolean);
  for (let count = 0; count < instances.length; count++) {
    const record = serviceRecord(instances[(rotation + count) % instances.length] ?? "");
    if (dns.encodingLength({ ...response, answers: [...answers, record] }) > RESPONSE_BYTES_MAX) break;
    answers.push(record);
  }
  return dns.encode(response);
}

function serviceRecord(instance: string): dns.Answer {
  const [, address = "", port] = /^\[?(.*?)\]?:(\d+)$/.exec(instance) ?? [];
  const target = `${address.replaceAll(".", "-").replaceAll(":", "_")}.ip`;
  // The encoder does not compress names, and Go does not compare a record's name with the question's.
  return { type: "SRV", name: ".", data: { target, port: Number(port) } };
}

function addressRecords(name: string, wanted: string): dns.Answer[] {
  const data = name.replace(/\.ip$/, "").replaceAll("-", ".").replaceAll("_", ":");
  const type = isIP(data) === 6 ? "AAAA" : "A";
  return isIP(data) !== 0 && type === wanted ? [{ type, name, data }] : [];
}
