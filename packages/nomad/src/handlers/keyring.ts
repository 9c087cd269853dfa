import { nowNs, parseDuration } from "@steppe/shared";
import type { RootKey } from "@steppe/structs";

import type { Handlers } from "./nomad-context.js";
import { keyringErrors, KeyState, sealingKeys } from "@steppe/access";

/** Root keys: which there are, rotation, and the public halves that others verify identities with. */
export const keyringHandlers = {
  listRootKeys: (view) => ({
    rows: [...view.scan("rootKeys")],
    render: keyMetadata,
    index: view.tableIndex("rootKeys"),
  }),

  rotateRootKey: async (context, { query }) => {
    const full = query.bool("full") ?? query.has("full");
    const prepublish = query.get("prepublish") ?? "";
    if (full && prepublish !== "") throw keyringErrors.fullAndPrepublish();
    const afterNs = prepublish === "" ? 0 : parseDuration(prepublish);
    if (afterNs === undefined || afterNs < 0) throw keyringErrors.publishTime({ value: prepublish });
    const made = await context.keyring.generate(context.random.uuid(), context.clock, sealingKeys(context));
    const later = { State: KeyState.prepublished, PublishTime: nowNs(context.clock) + afterNs };
    const key: RootKey = afterNs > 0 ? { ...made, ...later } : made;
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
    const count = context.state.byIndex("variables", "byKey", key.KeyID).length;
    if (count > 0 && !force) throw keyringErrors.keyInUse({ count });
    const { index } = await context.propose("rootKeyDelete", { keyIDs: [key.KeyID], force });
    return { data: { Index: index }, index };
  },

  getSigningKeys: (view, _request, { clock, config }) => {
    const keys = [...view.scan("rootKeys")];
    const active = keys.find((key) => key.State === KeyState.active);
    // A new key is to be known everywhere before the next rotation.
    const endMs = (active?.CreateTime ?? 0) / 1e6 + config.settings.root_key_rotation_threshold;
    const maxAge = Math.max(60, Math.floor((endMs - clock.nowMs()) / 2000));
    return {
      data: { keys: keys.map((key) => key.PublicKey) },
      index: view.tableIndex("rootKeys"),
      headers: { "Cache-Control": `max-age=${maxAge}` },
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

/** What is no secret, not even sealed. */
function keyMetadata({ KeyID, Algorithm, CreateTime, CreateIndex, ModifyIndex, State, PublishTime }: RootKey) {
  return { KeyID, Algorithm, CreateTime, CreateIndex, ModifyIndex, State, PublishTime };
}
