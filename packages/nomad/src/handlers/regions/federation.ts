// The joining region's side of `cluster federate`.
import { checkServerIdentity, createSecureContext } from "node:tls";

import { requireManagedTls } from "@steppe/access";
import { createJsonTransport, endpoints, type ResponseOf } from "@steppe/api";
import { updateRegions } from "@steppe/leader";
import type { ServerContext } from "@steppe/server-context";
import { errorMessage } from "@steppe/shared";
import { mergedRegions } from "@steppe/state";
import {
  decode,
  type FederateRequest,
  type Region,
  type RegionAdmission,
  type RegionAdmissionRequest,
  RegionAdmissionSchema,
} from "@steppe/structs";

import { isSameCluster } from "./admission.js";
import { errors } from "./errors.js";
import { checkReachable, checkRegion, ownRegion, requireRegionTable } from "./federation-checks.js";
import { missingNames, offeredRows } from "./shared-rows.js";

const ADMISSION_TIMEOUT_MS = 40_000;

/** All checks come before the first change. A second run completes an interrupted one. */
export async function federate(
  context: ServerContext,
  target: FederateRequest,
): Promise<ResponseOf<"federateCluster">> {
  requireManagedTls(context);
  requireRegionTable(context);
  checkRegion({ Name: target.Region, Roots: target.Root }, [target.Server]);
  const { region } = context.config;
  const check = await requestAdmission(context, target, true);
  await Promise.all(check.Regions.filter(({ Name }) => Name !== region).map((row) => checkReachable(context, row)));
  // Before the admission: after it, a repeated command could not tell this cluster's own tokens from copies.
  const LocalTokens = check.IsReturning ? [] : await makeTokensLocal(context);
  const { Regions, Shared } = await requestAdmission(context, target, false);
  await updateRegions(context, (local) => joinedTable(local, Regions, { own: region, sender: target.Region }));
  return { Region: region, Shared, LocalTokens };
}

/** A region that knows the admitting one may know more than it: a promotion, or the regions that a restore has lost. */
function joinedTable(local: Region[], remote: Region[], names: { own: string; sender: string }): Region[] {
  const isKnown = remote.some((row) => row.Name === names.sender && local.some((ours) => isSameCluster(ours, row)));
  return isKnown ? mergedRegions(local, remote, names) : remote;
}

/** They would otherwise be valid in regions whose operators have never made them. Returns their names. */
async function makeTokensLocal({ state, propose }: ServerContext): Promise<string[]> {
  const tokens = [...state.scan("aclTokens")].filter(({ Global }) => Global);
  for (const token of tokens)
    await propose("aclTokenUpsert", { tokens: [{ ...token, Global: false }], checkIndex: token.ModifyIndex });
  return tokens.map(({ Name, AccessorID }) => Name || AccessorID);
}

async function requestAdmission(
  context: ServerContext,
  { Region: region, Server: address, Root, Secret }: FederateRequest,
  CheckOnly: boolean,
): Promise<RegionAdmission> {
  const { state, clock } = context;
  const body: RegionAdmissionRequest = {
    Secret,
    CheckOnly,
    TimeMs: Math.floor(clock.nowMs()),
    Region: ownRegion(context),
    Regions: [...state.scan("regions")],
    Rows: offeredRows(state),
    MissingNames: missingNames(state),
  };
  const secureContext = createSecureContext({ ca: Root });
  const tls = { secureContext, servername: `server.${region}.nomad`, checkServerIdentity };
  const transport = createJsonTransport({ tls: () => tls });
  try {
    const { method, path } = endpoints.admitRegion;
    const { data } = await transport.request({ method, path, address, body, timeoutMs: ADMISSION_TIMEOUT_MS });
    return decode(RegionAdmissionSchema, data);
  } catch (error) {
    const reason = /^Unexpected response code: 4\d\d \(([^]*)\)$/.exec(errorMessage(error))?.[1];
    if (reason !== undefined) throw errors.admissionRefused({ reason }, error);
    throw errors.admissionFailed({ region, reason: errorMessage(error) }, error);
  } finally {
    transport.close();
  }
}
