// Connects the table of regions to TLS and to the forwarding of requests.
import { secretOf, tokenWithSecret } from "@steppe/access";
import { type AgentTls, respondingServers } from "@steppe/peers";
import {
  type ApiRequest,
  type ApiResponse,
  followedRegion,
  Query,
  type RegionServer,
  withChanges,
} from "@steppe/pipeline";
import type { ServerContext } from "@steppe/server-context";
import { defineErrors } from "@steppe/shared";
import { isFederated, presentRegions } from "@steppe/state";

const errors = defineErrors({
  localToken: {
    message:
      "Permission denied: this request is for region {region}, and the token is valid only in region {own}. `steppe cluster invite -global` in region {authority} makes one for all regions",
    status: 403,
  },
});

/** Gives TLS the roots of the federated regions, now and at each change. */
export function trustFederatedRegions({ state, config }: ServerContext, tls: AgentTls | undefined): void {
  if (tls?.settings.managed !== true) return;
  const update = (): void => {
    const others = presentRegions(state).filter((row) => isFederated(row) && row.Name !== config.region);
    tls.trustRegions(new Map(others.map(({ Name, Roots }) => [Name, Roots])));
  };
  state.subscribe((changes) => {
    if (changes.some(({ table }) => table === "regions")) update();
  });
  state.onRestore(update);
  update();
}

/** A region's servers, including failed ones, so that a region that is down is unreachable rather than unknown. */
export function serversOf(context: ServerContext, region: string): RegionServer[] {
  const row = context.state.get("regions", region);
  if (row?.Removed === true) return [];
  const gossiped = context.members.members().filter((member) => member.region === region && member.status !== "left");
  if (gossiped.length > 0)
    return gossiped.map(({ httpAddress, status }) => ({ address: httpAddress, failed: status === "failed" }));
  // Only gossip shows that an address still belongs to the region, so no request is sent to a stored one.
  return row !== undefined || region === followedRegion(context) ? [{ address: "", failed: true }] : [];
}

/** Explains the 403 with which a federated region has refused a local token, such as root's. @throws 403 */
export function refuseLocalToken(context: ServerContext, request: ApiRequest, region: string): void {
  const { state, config } = context;
  if (!isFederated(state.get("regions", region))) return;
  if (tokenWithSecret(state, secretOf(request))?.Global === false)
    throw errors.localToken({ region, own: config.region, authority: followedRegion(context) ?? config.region });
}

/** Sends this server's own request. If it alone is cut off from that region, a read goes through another server. */
export async function sendThroughAnyServer(
  { members, config, agent }: ServerContext,
  forward: (request: ApiRequest, region: string) => Promise<ApiResponse>,
  request: ApiRequest,
  region: string,
): Promise<ApiResponse> {
  try {
    return await forward(request, region);
  } catch (error) {
    if (request.method !== "GET") throw error;
    const query = request.query.has("region")
      ? request.query
      : new Query(`${request.query.text}&region=${encodeURIComponent(region)}`);
    for (const { id, httpAddress } of respondingServers(members, config.region)) {
      if (id === config.id || request.signal?.aborted === true) continue;
      const response = await agent.forwardTo(withChanges(request, { query }), httpAddress).catch(() => undefined);
      // A 404 can also mean that the other server does not know the region, which proves nothing about a job.
      if (response?.status === 200) return response;
    }
    throw error;
  }
}
