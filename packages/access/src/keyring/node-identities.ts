import type { Node } from "@steppe/structs";

import { DEFAULT_AUDIENCE, signClaims, type SigningOptions, verifyClaims } from "./signed-claims.js";

/** The node that an introduction token admits. An empty `nodeName` admits any name. */
export interface Introduction {
  readonly nodeName: string;
  readonly nodePool: string;
  readonly lifetimeMs: number;
}

const INTRODUCTION = "node-introduction";
const NODE = "node";

/**
 * Signs and verifies the credentials of nodes (Nomad's documentation, "Node identity"). An introduction token lets a
 * new node register. The node identity that it then receives lets it register again after it was purged. Neither works
 * as an API token.
 */
export class NodeIdentities {
  readonly #options: SigningOptions;

  constructor(options: SigningOptions) {
    this.#options = options;
  }

  /** @throws `noActiveKey` */
  async introduce({ nodeName, nodePool, lifetimeMs }: Introduction): Promise<string> {
    const { jwt } = await signClaims(this.#options, {
      claims: { nomad_node_pool: nodePool, ...(nodeName === "" ? {} : { nomad_node_name: nodeName }) },
      subject: [INTRODUCTION, this.#options.region, nodePool, nodeName, "default"],
      audience: [DEFAULT_AUDIENCE],
      lifetimeMs,
    });
    return jwt;
  }

  /** @throws `noActiveKey` */
  async identify(node: Node, lifetimeMs: number): Promise<string> {
    const { ID, NodePool, Datacenter } = node;
    const { jwt } = await signClaims(this.#options, {
      claims: { nomad_node_id: ID, nomad_node_pool: NodePool, nomad_node_datacenter: Datacenter },
      subject: [NODE, this.#options.region, NodePool, ID, "default"],
      audience: [DEFAULT_AUDIENCE],
      lifetimeMs,
    });
    return jwt;
  }

  /** Whether the introduction token is valid for this node. */
  async introduces(jwt: string, node: Node): Promise<boolean> {
    const found = await this.#read(jwt, INTRODUCTION);
    if (found === undefined || found("nomad_node_pool") !== node.NodePool) return false;
    const name = found("nomad_node_name");
    return name === "" || name === node.Name;
  }

  /** The pool that the node was in when it got this identity; undefined if the token is not this node's identity. */
  async poolOf(jwt: string, node: Node): Promise<string | undefined> {
    const claim = await this.#read(jwt, NODE);
    return claim?.("nomad_node_id") === node.ID ? claim("nomad_node_pool") : undefined;
  }

  /** The claims of a valid token of this kind and region, or undefined for any other token. */
  async #read(jwt: string, kind: string): Promise<((name: string) => string) | undefined> {
    if (jwt === "") return undefined;
    // The reason for a failure does not matter: an invalid token proves nothing.
    const read = await verifyClaims(this.#options, jwt).catch(() => undefined);
    return read?.subject.startsWith(`${kind}:${this.#options.region}:`) === true ? read.claim : undefined;
  }
}
