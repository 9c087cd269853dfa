import { EventLoopSlices, nowNs, NS_PER_MS, parseDuration } from "@steppe/shared";
import { encryptsSecretRows, type ReadView } from "@steppe/state";
import { clientTerminal, type RootKey } from "@steppe/structs";

import type { Handlers } from "../nomad-context.js";
import {
  encryptsAuthority,
  keyringErrors,
  KeyState,
  machineAuthorityOf,
  retiredAtMs,
  sealingKeys,
  signaturesEndMs,
} from "@steppe/access";
import type { ServerContext } from "@steppe/server-context";

/** How long verifiers may cache the public keys. `rotate -prepublish` needs at least this much notice. */
const CACHE_SECONDS_MAX = 300;
const COMMIT_MARGIN_MS = 100;

/** Root keys: list, rotate and delete them, and publish the public keys with which others verify identities. */
export const keyringHandlers = {
  listRootKeys: (view) => ({
    rows: [...view.scan("rootKeys")],
    render: keyMetadata,
    index: view.tableIndex("rootKeys"),
  }),

  rotateRootKey: async (context, { query }) => {
    const full = query.bool("full") ?? query.has("full");
    const prepublish = query.get("prepublish") ?? delayUntil(query.get("publish_time"), nowNs(context.clock));
    if (full && prepublish !== "") throw keyringErrors.fullAndPrepublish();
    const afterNs = prepublish === "" ? 0 : parseDuration(prepublish);
    if (afterNs === undefined || afterNs < 0) throw keyringErrors.publishTime({ value: prepublish });
    const generated = await context.keyring.generate(context.random.uuid(), context.clock, sealingKeys(context));
    const later = { State: KeyState.prepublished, PublishTime: nowNs(context.clock) + afterNs };
    const key: RootKey = afterNs > 0 ? { ...generated, ...later } : generated;
    const previous = full ? KeyState.rekeying : KeyState.inactive;
    const { index } = await context.propose("rootKeyUpsert", { key, previous });
    context.logger.info("keyring: a root key was made by an operator", { key: key.KeyID, full });
    return { data: { Key: keyMetadata(key), Index: index }, index };
  },

  deleteRootKey: async (context, { params, query }) => {
    const key = context.state.get("rootKeys", params.id);
    if (!key) throw keyringErrors.keyNotFound();
    if (key.State === KeyState.active) throw keyringErrors.keyActive();
    const force = query.bool("force") ?? query.has("force");
    // Without the authority, every certificate would expire, and with them the cluster.
    if (machineAuthorityOf(context.state)?.KeyID === key.KeyID) throw keyringErrors.keyHoldsAuthority();
    if (!force) await checkUnused(context, key);
    const { index } = await context.propose("rootKeyDelete", { keyIDs: [key.KeyID], force });
    return { data: { Index: index }, index };
  },

  getSigningKeys: (view, _request, { config }) => {
    const keys = [...view.scan("rootKeys")];
    const rotationSeconds = config.settings.root_key_rotation_threshold / 1000;
    // A key is published for half a rotation period before it signs. A cached response expires in half of that time.
    const prepublishedSeconds = rotationSeconds / 2;
    const maxAgeSeconds = Math.min(CACHE_SECONDS_MAX, Math.floor(prepublishedSeconds / 2));
    return {
      data: { keys: keys.map((key) => key.PublicKey) },
      index: view.tableIndex("rootKeys"),
      headers: { "Cache-Control": `max-age=${maxAgeSeconds}` },
    };
  },

  getOidcConfiguration: ({ config }) => {
    const issuer = config.settings.oidc_issuer;
    if (issuer === "") throw keyringErrors.issuerDisabled();
    return {
      data: {
        issuer,
        jwks_uri: `${issuer.replace(/\/$/, "")}/.well-known/jwks.json`,
        response_types_supported: ["code"],
        id_token_signing_alg_values_supported: ["RS256", "EdDSA"],
        subject_types_supported: ["public"],
      },
    };
  },
} satisfies Partial<Handlers>;

/**
 * A key cannot be deleted while a row is encrypted with it, or a task may hold an identity that it signed. Servers
 * do not record which key signed what, so every live allocation from before the key's retirement counts.
 * @throws `keyInUse`, `keyHoldsVolumes`, `keyHoldsRuns`, `keyHoldsCertificates`, `keyHoldsAuthority`, `keySigned`
 */
async function checkUnused({ state, clock, config }: ServerContext, key: RootKey): Promise<void> {
  const count = state.byIndex("variables", "byKey", key.KeyID).length;
  if (count > 0) throw keyringErrors.keyInUse({ count });
  const volumes = state.byIndex("csiVolumes", "byKey", key.KeyID);
  if (volumes.length > 0) throw keyringErrors.keyHoldsVolumes({ count: volumes.length });
  const runs = state.byIndex("jobRuns", "byKey", key.KeyID);
  if (runs.length > 0) throw keyringErrors.keyHoldsRuns({ count: runs.length });
  if (encryptsSecretRows(state, key.KeyID)) throw keyringErrors.keyHoldsCertificates();
  if (encryptsAuthority(state, key)) throw keyringErrors.keyHoldsAuthority();
  if (key.State === KeyState.prepublished) return;
  const keys = [...state.scan("rootKeys")];
  if (signaturesEndMs(key, keys, config.settings.root_key_rotation_threshold) <= clock.nowMs()) return;
  // The successor's timestamp precedes its commit, and the old key kept signing until that commit.
  const signedUntilNs = (retiredAtMs(key, keys) + COMMIT_MARGIN_MS) * NS_PER_MS;
  const holders = await new EventLoopSlices(clock).run(liveAllocationIDs(state.snapshotView(), signedUntilNs));
  const [first] = holders;
  if (first !== undefined) throw keyringErrors.keySigned({ count: holders.length, id: first });
}

function* liveAllocationIDs(view: ReadView, createdUntilNs: number): Generator<void, string[]> {
  const ids: string[] = [];
  for (const alloc of view.scan("allocations")) {
    if (!clientTerminal(alloc) && alloc.CreateTime <= createdUntilNs) ids.push(alloc.ID);
    yield;
  }
  return ids;
}

/** Nomad's clients send the time of publication in nanoseconds. Returns it as a delay, or "" if there is none. */
function delayUntil(time: string | undefined, currentNs: number): string {
  if (time === undefined || time === "" || time === "0") return "";
  if (!/^\d{1,19}$/.test(time)) throw keyringErrors.publishTime({ value: time });
  return `${Math.max(0, Math.round((Number(time) - currentNs) / NS_PER_MS))}ms`;
}

/** A root key without its key material, not even in encrypted form. */
function keyMetadata({ KeyID, Algorithm, CreateTime, CreateIndex, ModifyIndex, State, PublishTime }: RootKey) {
  return { KeyID, Algorithm, CreateTime, CreateIndex, ModifyIndex, State, PublishTime };
}
