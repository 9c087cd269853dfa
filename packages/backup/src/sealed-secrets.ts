// Keeps the secrets with which callers authenticate out of a snapshot, by rewriting its text. The rest of the restore
// sees the state as it was.
import { type Keyring, sealSecret, unsealSecret } from "@steppe/access";
import { isRecord } from "@steppe/shared";
import type { TableName } from "@steppe/state";

import type { RowsPart } from "./saved-parts.js";
import { wholeLines } from "./whole-lines.js";

/** The paths of the fields, by table. */
const SECRET_FIELDS: ReadonlyMap<string, string[]> = new Map<TableName, string[]>([
  ["aclTokens", ["SecretID"]],
  ["authMethods", ["Config.OIDCClientSecret", "Config.OIDCClientAssertion.PrivateKey.PemKey"]],
  ["oneTimeTokens", ["OneTimeSecretID"]],
  ["preparedQueries", ["Token"]],
  ["nodes", ["SecretID"]],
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
    const paths = SECRET_FIELDS.get(table);
    if (paths === undefined) continue;
    for (const row of rows) {
      for (const path of paths) replaceAt(row, path.split("."), (sealed) => unsealSecret(keyring, sealed, salt));
      yield;
    }
  }
}

function replaceAt(object: unknown, [name = "", ...rest]: string[], map: (secret: string) => string): void {
  if (!isRecord(object)) return;
  const value = object[name];
  if (rest.length > 0) replaceAt(value, rest, map);
  else if (typeof value === "string" && value !== "") Object.assign(object, { [name]: map(value) });
}

async function* mapSecrets(state: Chunks, map: (secret: string) => string): AsyncGenerator<Buffer> {
  let table = "";
  let omitted = 0;
  const mapLine = (line: string): string => {
    if (line.startsWith("#end ")) return `#end ${Number(line.slice(5)) - omitted}\n`;
    if (line.startsWith("#")) table = line.slice(1, -1);
    else if (table === OMITTED_TABLE) omitted++;
    if (table === OMITTED_TABLE) return "";
    const paths = SECRET_FIELDS.get(table);
    if (paths === undefined || line.startsWith("#")) return line;
    const row: unknown = JSON.parse(line);
    for (const path of paths) replaceAt(row, path.split("."), map);
    return `${JSON.stringify(row)}\n`;
  };
  for await (const text of wholeLines(state)) yield Buffer.from((text.match(LINE) ?? []).map(mapLine).join(""));
}
