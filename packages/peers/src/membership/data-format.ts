import type { StateStore } from "@steppe/state";
import type { DataDirectory } from "@steppe/storage";

import { requiredLogVersion } from "./log-versions.js";

/**
 * Releases up to `71f135ec` all open format 2, though each knows less of the log than the next. One of them can be
 * relied on only while it is a member of the region, and so limits what the log contains.
 */
const FORMAT_3_LOG_VERSION = 6;
/** The first log version that 0.2.0 does not know. */
const FORMAT_4_LOG_VERSION = 8;
/** The first log version that 0.3.0 does not know. */
const FORMAT_5_LOG_VERSION = 9;

/**
 * Raises the data directory's format as soon as the state shows that all servers of the region have been upgraded.
 * Until then a server can go back to the release that it came from. Returns a function that ends the watch.
 */
export async function keepFormatCurrent(
  directory: Pick<DataDirectory, "raiseFormat">,
  state: StateStore,
  onFatal: (error: Error) => void,
): Promise<() => void> {
  const check = async (): Promise<void> => {
    const version = requiredLogVersion(state);
    if (version >= FORMAT_5_LOG_VERSION) await directory.raiseFormat(5);
    else if (version >= FORMAT_3_LOG_VERSION) await directory.raiseFormat(version >= FORMAT_4_LOG_VERSION ? 4 : 3);
  };
  await check();
  const checkInBackground = (): void => void check().catch(onFatal);
  const subscriptions = [
    state.subscribe((_changes, _index, command) => command === "metaSet" && checkInBackground()),
    state.onRestore(checkInBackground),
  ];
  return () => subscriptions.forEach((unsubscribe) => unsubscribe());
}
