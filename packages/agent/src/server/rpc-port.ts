import type { IncomingMessage } from "node:http";

import { NODE_PROOF_ATTRIBUTE, NODE_PROOF_HEADER, nodeProof, splitAddress } from "@steppe/api";
import { cameByRpcPort } from "@steppe/peers";
import { type ApiResponse, errorResponse, NODE_SECRET_HEADER, sameSecret } from "@steppe/pipeline";
import { defineErrors } from "@steppe/shared";
import type { ReadView } from "@steppe/state";
import type { Node } from "@steppe/structs";

const errors = defineErrors({
  notANodeAgent: {
    message: "This is the RPC port, which serves only servers and registered node agents: use the HTTP port",
    status: 403,
  },
});

/** The endpoints whose handlers check the node's secret. A node that is not registered yet can call nothing else. */
const NODE_AGENT_PATH =
  /^\/v1\/node\/([0-9a-f-]{36})\/(?:register|heartbeat|identities|services|assignments|allocations|previous\/[^/?]+\/snapshot)(?:\?|$)/;

/**
 * Keeps the HTTP API off the RPC port, which is often reachable from more machines than the HTTP port. Node agents may
 * be configured with it, as Nomad's are, and need the whole API there: for templates and for requests that they
 * forward. Tokens are checked afterwards, as on the HTTP port.
 */
export class RpcPortGuard {
  readonly #state: Pick<ReadView, "get" | "scan" | "tableIndex">;
  /**
   * The source addresses of agents that send no `NODE_PROOF_HEADER`, by node. Behind NAT, the row lacks them.
   */
  readonly #calledFrom = new Map<string, string>();
  #earlierAgents: { readonly index: number; readonly addresses: ReadonlySet<string> } | undefined;

  constructor(state: Pick<ReadView, "get" | "scan" | "tableIndex">) {
    this.#state = state;
  }

  readonly refuse = (message: IncomingMessage): ApiResponse | undefined =>
    !cameByRpcPort(message.socket) || this.#isFromNodeAgent(message)
      ? undefined
      : errorResponse(errors.notANodeAgent());

  #isFromNodeAgent({ method, url = "", headers, socket }: IncomingMessage): boolean {
    const address = (socket.remoteAddress ?? "").replace(/^::ffff:/, "");
    const [proof, secret] = [headers[NODE_PROOF_HEADER], headers[NODE_SECRET_HEADER]];
    const [path = "", nodeID] = NODE_AGENT_PATH.exec(url) ?? [];
    // Reading a node's allocations has the same path as reporting them, but needs no secret.
    const isUserRead = method === "GET" && /\/allocations\??$/.test(path);
    if (nodeID !== undefined && typeof secret === "string" && !isUserRead) {
      if (proof === undefined) this.#noteEarlierAgent(nodeID, secret, address);
      return true;
    }
    if (typeof proof !== "string") return this.#addressesOfEarlierAgents().has(address);
    return isNodeProof(this.#state, proof);
  }

  #noteEarlierAgent(nodeID: string, secret: string, address: string): void {
    const node = this.#state.get("nodes", nodeID);
    if (node === undefined || !sameSecret(node.SecretID, secret) || this.#calledFrom.get(nodeID) === address) return;
    this.#calledFrom.set(nodeID, address);
    this.#earlierAgents = undefined;
  }

  /** Older agents do not authenticate by `NODE_PROOF_HEADER`. Until upgraded, they are recognized by address. */
  #addressesOfEarlierAgents(): ReadonlySet<string> {
    const index = this.#state.tableIndex("nodes");
    if (this.#earlierAgents?.index === index) return this.#earlierAgents.addresses;
    for (const id of this.#calledFrom.keys()) if (!this.#state.get("nodes", id)) this.#calledFrom.delete(id);
    const addresses = new Set<string>();
    for (const node of this.#state.scan("nodes")) {
      if (!hasEarlierAgent(node)) continue;
      const known = [splitAddress(node.HTTPAddr).host, node.Attributes?.["unique.network.ip-address"]];
      for (const address of [...known, this.#calledFrom.get(node.ID)]) if (address) addresses.add(address);
    }
    this.#earlierAgents = { index, addresses };
    return addresses;
  }
}

/** Whether a value of `NODE_PROOF_HEADER` comes from a registered node agent. */
export function isNodeProof(state: Pick<ReadView, "get">, proof = ""): boolean {
  const node = state.get("nodes", proof.split(" ", 1)[0] ?? "");
  return node !== undefined && sameSecret(nodeProof(node.ID, node.SecretID), proof);
}

/** Hosts of the Controller API are nodes too, but have no agent with an HTTP address. */
const hasEarlierAgent = ({ HTTPAddr, Attributes }: Node): boolean =>
  HTTPAddr !== "" && Attributes?.[NODE_PROOF_ATTRIBUTE] === undefined;
