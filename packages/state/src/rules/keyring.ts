import type { ReadView } from "../schema/read-view.js";
import { HTTPS_TABLES } from "./https.js";

/** The tables whose rows have `Data` that the root key `KeyID` encrypts, and the index `byKey`. */
export const SECRET_TABLES = [...HTTPS_TABLES, "alerts", "backupSettings"] as const;

export const encryptsSecretRows = (view: Pick<ReadView, "byIndex">, keyID: string): boolean =>
  SECRET_TABLES.some((table) => view.byIndex(table, "byKey", keyID).length > 0);
