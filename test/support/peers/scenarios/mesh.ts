import { generateKeyPairSync, X509Certificate } from "node:crypto";

import type { Intention, MeshLeaf, MeshRoots } from "@steppe/structs";

import { freePorts } from "../../ports.js";
import { until } from "../../until.js";
import type { Scenario } from "../scenario.js";
import type { Target } from "../target.js";

/** Whether a write is accepted. Consul reports many mistakes of a client with 500, where Steppe uses 4xx. */
const accepts = async (target: Target, line: string, body?: unknown): Promise<boolean> =>
  (await target.text(line, body)).startsWith("200");

const INTENTIONS = "/v1/connect/intentions";
const intention = (SourceName: string, DestinationName: string, Action: string) =>
  ({ SourceName, DestinationName, Action, SourceType: "consul" }) as const;
const summary = (one: Intention): string => `${one.SourceName} ${one.DestinationName} ${one.Action} ${one.Precedence}`;
const readRoots = (target: Target): Promise<MeshRoots> =>
  until(async () => {
    const roots = await target.json<MeshRoots>("GET /v1/connect/ca/roots");
    return roots.Roots.length > 0 && roots;
  }, "a root");

interface Instance {
  readonly Service: { readonly ID: string };
  readonly Checks: readonly { readonly Name: string; readonly Status: string }[];
}

export const MESH_SCENARIOS: readonly Scenario[] = [
  {
    name: "the intention with the highest precedence decides",
    async run(target) {
      const authorize = async (source: string, Target: string): Promise<string> => {
        const ClientCertURI = `spiffe://11111111-2222-3333-4444-555555555555.consul/ns/default/dc/dc1/svc/${source}`;
        const answer = await target.text("POST /v1/agent/connect/authorize", { Target, ClientCertURI });
        return answer.replace(/ID: [^,]+, /, "").replace("\\u003e", ">");
      };
      const before = await authorize("web", "unprotected");
      const ids = [];
      for (const rule of ["* * allow", "web * deny", "* db deny", "web db allow"]) {
        const [source, destination, action] = rule.split(" ");
        ids.push((await target.json<Intention>(`POST ${INTENTIONS}`, intention(source, destination, action))).ID);
      }
      const match = async (query: string) =>
        Object.values(await target.json<Record<string, Intention[]>>(`GET ${INTENTIONS}/match?${query}`)).map((list) =>
          list.map(summary),
        );
      const allowed = [];
      for (const pair of ["web&destination=db", "api&destination=db", "web&destination=api", "db&destination=api"])
        allowed.push((await target.json<{ Allowed: boolean }>(`GET ${INTENTIONS}/check?source=${pair}`)).Allowed);
      const outcome = {
        before,
        allowed,
        list: (await target.json<Intention[]>(`GET ${INTENTIONS}`)).map(summary),
        to: await match("by=destination&name=other"),
        from: await match("by=source&name=api"),
        denied: await authorize("api", "db"),
      };
      for (const id of ids) await target.json(`DELETE ${INTENTIONS}/${id}`);
      return outcome;
    },
    expected: {
      before: '200 {"Authorized":true,"Reason":"ACLs disabled, access is allowed by default"}',
      allowed: [true, false, false, true],
      list: ["web db allow 9", "* db deny 8", "web * deny 6", "* * allow 5"],
      to: [["web * deny 6", "* * allow 5"]],
      from: [["* db deny 8", "* * allow 5"]],
      denied: '200 {"Authorized":false,"Reason":"Matched intention: DENY default/* => default/db (Precedence: 8)"}',
    },
  },
  {
    name: "an intention is changed and deleted by its ID, and wrong ones are refused",
    async run(target) {
      const first = { ...intention("a", "b", "allow"), Description: "d", Meta: { k: "v" } };
      const { ID } = await target.json<Intention>(`POST ${INTENTIONS}`, first);
      const { Description, Meta } = await target.json<Intention>(`GET ${INTENTIONS}/${ID}`);
      const wrong = [first, intention("c", "b", "maybe"), intention("c*", "b", "deny"), intention("", "b", "deny")];
      const accepted = [];
      for (const body of [...wrong, { ...intention("c", "b", "deny"), ID }])
        accepted.push(await accepts(target, `POST ${INTENTIONS}`, body));
      await target.json(`PUT ${INTENTIONS}/${ID}`, intention("c", "b", "deny"));
      const changed = summary(await target.json(`GET ${INTENTIONS}/${ID}`));
      const remove = () => accepts(target, `DELETE ${INTENTIONS}/${ID}`);
      const removed = [await remove(), await remove()];
      return [Description, Meta, accepted, changed, removed, await target.text(`GET ${INTENTIONS}/${ID}`)];
    },
    expected: [
      "d",
      { k: "v" },
      [false, false, false, false, false],
      "c b deny 9",
      [true, false],
      "404 Intention not found",
    ],
  },
  {
    name: "a sidecar is registered with its service, has its health, and is deregistered with it",
    async run(target) {
      const Upstreams = [{ DestinationName: "store", LocalBindPort: 9191 }];
      // Nothing listens there, so the sidecar's own check fails.
      const port = await freePorts();
      const shop = { Name: "shop", ID: "shop1", Port: 9001, Tags: ["t"], Meta: { m: "1" }, Check: { TTL: "1h" } };
      await target.text("PUT /v1/agent/service/register", {
        ...shop,
        Connect: { SidecarService: { Port: port, Proxy: { Upstreams } } },
      });
      await target.text("PUT /v1/agent/service/register", { Name: "shop", ID: "shop2", Connect: { Native: true } });
      const sidecar = await target.json<Record<string, unknown>>("GET /v1/agent/service/shop1-sidecar-proxy");
      const { Kind, Service, Tags, Meta, Port, Proxy } = sidecar;
      const { DestinationServiceID, LocalServiceAddress, LocalServicePort } = Proxy as Record<string, unknown>;
      const health = (query = "") => target.json<Instance[]>(`GET /v1/health/connect/shop${query}`);
      const aliasIs = (status: string) =>
        until(async () => {
          const checks = (await health()).flatMap(({ Checks }) => Checks);
          return checks.some(({ Name, Status }) => Name === "Connect Sidecar Aliasing shop1" && Status === status);
        }, `the alias check to be ${status}`);
      await until(async () => (await health()).length === 2, "both instances");
      await aliasIs("critical");
      await target.text("PUT /v1/agent/check/pass/service:shop1");
      await aliasIs("passing");
      const listed = await target.json<{ ServiceID: string }[]>("GET /v1/catalog/connect/shop");
      const passing = (await health("?passing")).map((one) => one.Service.ID);
      await target.text("PUT /v1/agent/service/deregister/shop1");
      await until(async () => (await health()).length === 1, "the sidecar to leave the catalog");
      return {
        sidecar: [
          Kind,
          Service,
          Tags,
          Meta,
          Port === port,
          DestinationServiceID,
          LocalServiceAddress,
          LocalServicePort,
        ],
        listed: listed.map(({ ServiceID }) => ServiceID).sort(),
        passing,
        after: await target.text("GET /v1/agent/service/shop1-sidecar-proxy"),
      };
    },
    expected: {
      sidecar: ["connect-proxy", "shop-sidecar-proxy", ["t"], { m: "1" }, true, "shop1", "127.0.0.1", 9001],
      listed: ["shop1-sidecar-proxy", "shop2"],
      passing: ["shop2"],
      after: "404 unknown service ID: shop1-sidecar-proxy",
    },
  },
  {
    name: "sidecars without a port get the next free one from 21000",
    async run(target) {
      const ports = [];
      for (const Name of ["first", "second"]) {
        const Connect = { SidecarService: { Check: { TTL: "1h" } } };
        await target.text("PUT /v1/agent/service/register", { Name, Port: 9000, Connect });
        ports.push((await target.json<{ Port: number }>(`GET /v1/agent/service/${Name}-sidecar-proxy`)).Port);
      }
      return ports;
    },
    expected: [21_000, 21_001],
  },
  {
    name: "a leaf is kept until a new private key rotates the root, which the old root signs",
    async run(target) {
      const before = await readRoots(target);
      const readLeaf = (query = "") => target.json<MeshLeaf>(`GET /v1/agent/connect/ca/leaf/My_App.v2${query}`);
      const leaf = await readLeaf();
      const isKept = (await readLeaf()).SerialNumber === leaf.SerialNumber;
      const configure = (Config: object, Provider = "consul") =>
        accepts(target, "PUT /v1/connect/ca/configuration", {
          Provider,
          Config: { LeafCertTTL: "72h", RotationPeriod: "2160h", IntermediateCertTTL: "8760h", ...Config },
        });
      const { privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
      const PrivateKey = privateKey.export({ type: "sec1", format: "pem" });
      const accepted = [
        await configure({}, "none"),
        await configure({ LeafCertTTL: "10m" }),
        await configure({ PrivateKey }),
      ];
      const after = await readRoots(target);
      const active = after.Roots.find(({ Active }) => Active);
      const [old, crossSigned] = [before.Roots[0].RootCert, active?.IntermediateCerts?.[0] ?? ""].map(
        (pem) => new X509Certificate(pem),
      );
      const certificate = new X509Certificate(leaf.CertPEM);
      return {
        name: certificate.subjectAltName?.replace(before.TrustDomain, "DOMAIN").replace(/dc\/\w+/, "dc/DC"),
        hours: Math.round((Date.parse(leaf.ValidBefore) - Date.parse(leaf.ValidAfter)) / 3_600_000),
        signed: [certificate.verify(old.publicKey), crossSigned.verify(old.publicKey)],
        hasNewKey: crossSigned.checkPrivateKey(privateKey),
        roots: [after.Roots.length, after.TrustDomain === before.TrustDomain, after.ActiveRootID === active?.ID],
        isKept,
        accepted,
      };
    },
    expected: {
      name: "URI:spiffe://DOMAIN/ns/default/dc/DC/svc/My_App.v2",
      hours: 72,
      signed: [true, true],
      hasNewKey: true,
      roots: [2, true, true],
      isKept: true,
      accepted: [false, false, true],
    },
  },
];
