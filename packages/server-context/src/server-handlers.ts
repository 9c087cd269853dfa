import type { Endpoint } from "@steppe/api";

import type { ServerContext } from "./server-context.js";
import type { HandlersWith } from "@steppe/pipeline";

/** One handler for each endpoint of an API's table: a missing one does not compile. */
export type HandlersOf<T extends Readonly<Record<string, Endpoint>>> = HandlersWith<T, ServerContext>;
