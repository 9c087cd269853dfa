import { errorMessage, SteppeError } from "@steppe/shared";
import type { Node } from "@steppe/structs";
import type { OutboundTls } from "@steppe/api";

import type { NodeAgents } from "@steppe/server-context";
import { errors } from "../handlers/errors.js";
import { type ApiRequest, type ApiResponse, HttpHop, NODE_SECRET_HEADER } from "@steppe/pipeline";

export interface NodeForwarderOptions {
  /** Answers for the node that this very process is. */
  readonly own: (node: Node) => ((request: ApiRequest) => Promise<ApiResponse>) | undefined;
  readonly region: string;
  readonly tls?: OutboundTls | undefined;
}

/**
 * Hands requests to node agents over their HTTP API. The node's secret, which only servers and that node know, says that a server has
 * checked what the caller may do: the agent does not ask again.
 */
export class NodeForwarder implements NodeAgents {
  readonly #hop: HttpHop;
  readonly #region: string;
  readonly #own: (node: Node) => ((request: ApiRequest) => Promise<ApiResponse>) | undefined;

  constructor({ own, region, tls }: NodeForwarderOptions) {
    this.#own = own;
    this.#region = region;
    this.#hop = new HttpHop({ tls });
  }

  async serve(node: Node, request: ApiRequest): Promise<ApiResponse> {
    const own = this.#own(node);
    if (own !== undefined) return await own(request);
    // An empty address is not none to HTTP: it would be this very machine's.
    if (node.HTTPAddr === "") throw errors.nodeWithoutAgent({ name: node.Name });
    const peer = { role: "agent", region: this.#region } as const;
    try {
      return await this.#hop.pass(request, node.HTTPAddr, { [NODE_SECRET_HEADER]: node.SecretID }, peer);
    } catch (error) {
      if (error instanceof SteppeError) throw error;
      const reason = errorMessage(error);
      throw errors.nodeUnreachable({ name: node.Name, address: node.HTTPAddr, reason }, error);
    }
  }

  close(): void {
    this.#hop.close();
  }
}
