import { errorMessage } from "@steppe/shared";
import { readIfExists } from "@steppe/shared/small-file";

import { errors } from "../errors/index.js";

/** Reads one of the agent's small JSON files. Returns `none` if it does not exist yet. @throws `stateUnreadable` */
export async function readState<T>(file: string, none: T): Promise<T> {
  try {
    const text = await readIfExists(file);
    return text === undefined ? none : (JSON.parse(text) as T);
  } catch (error) {
    throw errors.stateUnreadable({ file, reason: errorMessage(error) }, error);
  }
}
