import { errorMessage, SteppeError } from "@steppe/shared";
import { isUnreachableNode, type Node } from "@steppe/structs";
import { NODE_PROOF_HEADER, NODE_TARGET_HEADER, type OutboundTls } from "@steppe/api";

import type { NodeAgents } from "@steppe/server-context";
import { errors } from "../errors.js";
import {
  type ApiRequest,
  type ApiResponse,
  HttpHop,
  NODE_SECRET_HEADER,
  withChanges,
  withoutTokens,
} from "@steppe/pipeline";

const LOOP_DETECTED = 508;

export interface NodeForwarderOptions {
  /** Returns an in-process handler if the node runs in this agent, and otherwise undefined. */
  readonly localHandler: (node: Node) => ((request: ApiRequest) => Promise<ApiResponse>) | undefined;
  readonly region: string;
  readonly tls?: OutboundTls | undefined;
}

/**
 * Forwards requests to node agents over their HTTP API. It sends the node's secret, which only the servers and that
 * node know, as proof that the request has been authorized. The node agent does not authorize it again.
 */
export class NodeForwarder implements NodeAgents {
  readonly #hop: HttpHop;
  readonly #region: string;
  readonly #localHandler: (node: Node) => ((request: ApiRequest) => Promise<ApiResponse>) | undefined;

  constructor({ localHandler, region, tls }: NodeForwarderOptions) {
    this.#localHandler = localHandler;
    this.#region = region;
    this.#hop = new HttpHop({ tls });
  }

  async serve(node: Node, request: ApiRequest): Promise<ApiResponse> {
    const localHandler = this.#localHandler(node);
    if (localHandler !== undefined) return await localHandler(request);
    // An empty address would connect to this machine.
    if (node.HTTPAddr === "") throw errors.nodeWithoutAgent({ name: node.Name });
    const peer = { role: "agent", region: this.#region } as const;
    const headers = { [NODE_SECRET_HEADER]: node.SecretID, [NODE_TARGET_HEADER]: node.ID };
    const where = { name: node.Name, address: node.HTTPAddr };
    // A node can be one team's own machine. It must not learn the token of an operator who looks at it.
    const anonymous = withChanges(withoutTokens(request), { headers: { [NODE_PROOF_HEADER]: undefined } });
    const response = await this.#hop.forward(anonymous, node.HTTPAddr, headers, peer).catch((error: unknown) => {
      throw error instanceof SteppeError
        ? error
        : errors.nodeUnreachable({ ...where, reason: errorMessage(error) }, error);
    });
    if (response.status !== LOOP_DETECTED) return response;
    throw isUnreachableNode(node)
      ? errors.nodeUnreachable({ ...where, reason: `it is ${node.Status}, and another agent has that address now` })
      : errors.nodeAddressWrong(where);
  }

  close(): void {
    this.#hop.close();
  }
}
