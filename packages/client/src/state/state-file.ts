import { errorMessage } from "@steppe/shared";
import { readIfExists } from "@steppe/shared/small-file";

import { errors } from "../errors/index.js";

/** What a small file of the agent's own holds as JSON, or `none` where there is none yet. @throws `stateUnreadable` */
export async function readState<T>(file: string, none: T): Promise<T> {
  try {
    const text = await readIfExists(file);
    return text === undefined ? none : (JSON.parse(text) as T);
  } catch (error) {
    throw errors.stateUnreadable({ file, reason: errorMessage(error) }, error);
  }
}
