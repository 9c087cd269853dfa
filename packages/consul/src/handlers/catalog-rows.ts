import { catalogServiceKey, type Operation, type ReadView } from "@steppe/state";
import {
  type CatalogCheck,
  type CatalogNode,
  type CatalogService,
  CheckStatus,
  limitCheckCopies,
} from "@steppe/structs";

import { errors } from "../errors.js";
import type { Fields } from "../fields.js";

/** Rows of the catalog out of what clients send, and what clients see of them. */

const INDEXES = { CreateIndex: 0, ModifyIndex: 0 };
const STATUSES: ReadonlySet<string> = new Set(Object.values(CheckStatus));

/**
 * A service's part of a registration; `node` is where it runs. One that is only looked for (`wanted`) may be given by its ID alone.
 * @throws `missingService`, `invalidWeight`
 */
export function serviceRow(fields: Fields, node: string, wanted = false): CatalogService {
  const name = fields.text("Service") || fields.text("Name");
  if (name === "" && !(wanted && fields.text("ID") !== "")) throw errors.missingService();
  const addresses = fields.object("TaggedAddresses") === undefined ? {} : fields.raw("TaggedAddresses");
  return {
    Node: node,
    ServiceID: fields.text("ID") || name,
    ServiceName: name,
    ServiceKind: fields.text("Kind"),
    ServiceTags: fields.texts("Tags"),
    ServiceAddress: fields.text("Address"),
    ServiceTaggedAddresses: addresses as CatalogService["ServiceTaggedAddresses"],
    ServiceWeights: weightsOf(fields.object("Weights")),
    ServiceMeta: fields.textMap("Meta"),
    ServicePort: fields.number("Port"),
    ServiceSocketPath: fields.text("SocketPath"),
    ServiceEnableTagOverride: fields.bool("EnableTagOverride"),
    ...INDEXES,
  };
}

const WEIGHT_MAX = 65_535;

/** SRV records have 16 bits for them. An instance that warns may weigh nothing: others are then asked before it. */
function weightsOf(fields: Fields | undefined): CatalogService["ServiceWeights"] {
  const weights = {
    Passing: fields?.number("Passing") || 1,
    Warning: fields?.has("Warning") === true ? fields.number("Warning") : 1,
  };
  for (const [state, weight] of Object.entries(weights))
    if (!Number.isInteger(weight) || weight < 0 || weight > WEIGHT_MAX) throw errors.invalidWeight({ state, weight });
  return weights;
}

/** A check's part of a registration. @throws `missingCheck`, `invalidStatus` */
export function checkRow(fields: Fields, node: string): CatalogCheck {
  const name = fields.text("Name");
  const id = fields.text("CheckID") || name;
  if (id === "") throw errors.missingCheck();
  return {
    Node: node,
    CheckID: id,
    Name: name,
    Status: statusOf(fields.text("Status"), CheckStatus.critical),
    Notes: fields.text("Notes"),
    Output: fields.text("Output"),
    ServiceID: fields.text("ServiceID"),
    ServiceName: "",
    ServiceTags: [],
    Type: fields.text("Type"),
    Interval: fields.text("Interval"),
    Timeout: fields.text("Timeout"),
    ExposedPort: fields.number("ExposedPort"),
    Definition: (fields.raw("Definition") ?? {}) as Record<string, unknown>,
    ...INDEXES,
  };
}

/** What the row of a check repeats of its node and its service. */
export const listCopiedFields = (node: string, service: CatalogService | undefined): unknown[] => [
  node,
  service?.ServiceID,
  service?.ServiceName,
  service?.ServiceTags,
];

/** Limits the checks of one request. Their services are in the same request, or stored. @throws 400 */
export function limitChecks(
  view: ReadView,
  services: readonly CatalogService[],
  checks: readonly CatalogCheck[],
): void {
  limitCheckCopies(checks, ({ Node, ServiceID }) => {
    const given = services.filter((service) => service.Node === Node && service.ServiceID === ServiceID);
    const found = given.length > 0 ? given : [view.get("catalogServices", catalogServiceKey(Node, ServiceID))];
    return found.flatMap((service) => listCopiedFields(Node, service));
  });
}

/** The name of a status, which may be empty for the usual one. @throws `invalidStatus` */
export function statusOf(text: string, usual: string): string {
  const status = text === "" ? usual : text.toLowerCase();
  if (!STATUSES.has(status)) throw errors.invalidStatus({ status: text });
  return status;
}

/** A node's part of a registration. */
export function nodeRow(fields: Fields, datacenter: string): CatalogNode {
  return {
    ID: fields.text("ID"),
    Node: fields.text("Node"),
    Address: fields.text("Address"),
    Datacenter: datacenter,
    TaggedAddresses: fields.textMap("TaggedAddresses"),
    Meta: fields.has("NodeMeta") ? fields.textMap("NodeMeta") : fields.textMap("Meta"),
    ...INDEXES,
  };
}

const CATALOG_VERBS: ReadonlySet<string> = new Set(["set", "cas", "get", "delete", "delete-cas"]);

/** A step of a transaction that concerns the catalog. @throws `invalidOperation` */
export function catalogOperation(fields: Fields, index: number): Operation {
  for (const type of ["Node", "Service", "Check"] as const) {
    const step = fields.object(type);
    if (step === undefined) continue;
    const verb = step.text("Verb");
    if (!CATALOG_VERBS.has(verb))
      throw errors.invalidOperation({ index, reason: `unknown ${type} verb ${JSON.stringify(verb)}` });
    const inner = step.object(type === "Node" ? "Node" : type);
    if (inner === undefined) throw errors.invalidOperation({ index, reason: `missing ${type}` });
    const row =
      type === "Node"
        ? nodeRow(inner, inner.text("Datacenter"))
        : type === "Service"
          ? serviceRow(inner, step.text("Node"), verb !== "set" && verb !== "cas")
          : checkRow(inner, inner.text("Node"));
    const modifyIndex = inner.number("ModifyIndex");
    return { type, verb, row, index: modifyIndex } as Operation;
  }
  throw errors.invalidOperation({ index, reason: "it has none of KV, Node, Service and Check" });
}

export function nodeView(row: CatalogNode): Record<string, unknown> {
  const { ID, Node, Address, Datacenter, TaggedAddresses, Meta, CreateIndex, ModifyIndex } = row;
  return { ID, Node, Address, Datacenter, TaggedAddresses, Meta, CreateIndex, ModifyIndex };
}

/** The parts that clients expect of every service, though nothing here uses them. */
const NO_PROXY = { Mode: "", MeshGateway: {}, Expose: {} };

/** A service beside its node: `/v1/catalog/service`. */
export function serviceNodeView(node: CatalogNode, service: CatalogService): Record<string, unknown> {
  return {
    ID: node.ID,
    Node: node.Node,
    Address: node.Address,
    Datacenter: node.Datacenter,
    TaggedAddresses: node.TaggedAddresses,
    NodeMeta: node.Meta,
    ServiceKind: service.ServiceKind,
    ServiceID: service.ServiceID,
    ServiceName: service.ServiceName,
    ServiceTags: service.ServiceTags,
    ServiceAddress: service.ServiceAddress,
    ServiceTaggedAddresses: service.ServiceTaggedAddresses,
    ServiceWeights: service.ServiceWeights,
    ServiceMeta: service.ServiceMeta,
    ServicePort: service.ServicePort,
    ServiceSocketPath: service.ServiceSocketPath,
    ServiceEnableTagOverride: service.ServiceEnableTagOverride,
    ServiceProxy: NO_PROXY,
    ServiceConnect: {},
    CreateIndex: service.CreateIndex,
    ModifyIndex: service.ModifyIndex,
  };
}

/** A service by itself: below its node, in `/v1/health/service`, and in the agent's lists. */
export function serviceView(service: CatalogService): Record<string, unknown> {
  return {
    ...(service.ServiceKind === "" ? {} : { Kind: service.ServiceKind }),
    ID: service.ServiceID,
    Service: service.ServiceName,
    Tags: service.ServiceTags,
    Address: service.ServiceAddress,
    TaggedAddresses: service.ServiceTaggedAddresses,
    Meta: service.ServiceMeta,
    Port: service.ServicePort,
    Weights: service.ServiceWeights,
    EnableTagOverride: service.ServiceEnableTagOverride,
    Proxy: NO_PROXY,
    Connect: {},
    PeerName: "",
    CreateIndex: service.CreateIndex,
    ModifyIndex: service.ModifyIndex,
  };
}

export function checkView(check: CatalogCheck): Record<string, unknown> {
  const { Node, CheckID, Name, Status, Notes, Output, ServiceID, ServiceName, ServiceTags } = check;
  const { Type, Interval, Timeout, ExposedPort, Definition, CreateIndex, ModifyIndex } = check;
  return {
    Node,
    CheckID,
    Name,
    Status,
    Notes,
    Output,
    ServiceID,
    ServiceName,
    ServiceTags,
    Type,
    Interval,
    Timeout,
    ExposedPort,
    Definition,
    CreateIndex,
    ModifyIndex,
  };
}
