// Keeps the secrets with which callers authenticate out of a snapshot, by rewriting its text. The rest of the restore
// sees the state as it was.
import { type Keyring, sealSecret, unsealSecret } from "@steppe/access";
import type { TableName } from "@steppe/state";

import type { RowsPart } from "./saved-parts.js";
import { wholeLines } from "./whole-lines.js";

const SECRET_FIELDS: ReadonlyMap<string, string> = new Map<TableName, string>([
  ["aclTokens", "SecretID"],
  ["oneTimeTokens", "OneTimeSecretID"],
  ["preparedQueries", "Token"],
  ["nodes", "SecretID"],
]);
/** The rows of a running restore. They contain secrets, and no restore reads them. */
const OMITTED_TABLE: TableName = "restoreParts";
const LINE = /[^\n]*\n|[^\n]+/g;

type Chunks = AsyncIterable<Uint8Array>;

export function withSealedSecrets(state: Chunks, keyring: Keyring): AsyncIterable<Buffer> {
  const key = keyring.hasActive() ? keyring.active() : undefined;
  const keyID = key && keyring.canOpen(key) ? key.KeyID : undefined;
  return mapSecrets(state, (secret) => sealSecret(keyring, keyID, secret));
}

/** `keyring` has the snapshot's root keys. `salt` is random, and the same in each pass of one restore. */
export const withUnsealedSecrets = (state: Chunks, keyring: Keyring, salt: string): AsyncIterable<Buffer> =>
  mapSecrets(state, (sealed) => unsealSecret(keyring, sealed, salt));

/** The same for parsed rows, which it changes in steps of bounded work. */
export function* unsealRows(parts: readonly RowsPart[], keyring: Keyring, salt: string): Generator<void, void> {
  for (const { table, rows } of parts) {
    const field = SECRET_FIELDS.get(table);
    if (field === undefined) continue;
    for (const row of rows as Record<string, unknown>[]) {
      const sealed = row[field];
      if (typeof sealed === "string" && sealed !== "") row[field] = unsealSecret(keyring, sealed, salt);
      yield;
    }
  }
}

async function* mapSecrets(state: Chunks, map: (secret: string) => string): AsyncGenerator<Buffer> {
  let table = "";
  let omitted = 0;
  const mapLine = (line: string): string => {
    if (line.startsWith("#end ")) return `#end ${Number(line.slice(5)) - omitted}\n`;
    if (line.startsWith("#")) table = line.slice(1, -1);
    else if (table === OMITTED_TABLE) omitted++;
    if (table === OMITTED_TABLE) return "";
    const field = SECRET_FIELDS.get(table);
    if (field === undefined || line.startsWith("#")) return line;
    const row = JSON.parse(line) as Record<string, unknown>;
    const secret = row[field];
    return typeof secret === "string" && secret !== "" ? `${JSON.stringify({ ...row, [field]: map(secret) })}\n` : line;
  };
  for await (const text of wholeLines(state)) yield Buffer.from((text.match(LINE) ?? []).map(mapLine).join(""));
}
