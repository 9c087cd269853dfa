import type { Endpoints } from "@steppe/api";

import type { ServerContext } from "@steppe/server-context";
import type { EventBroker } from "../events/event-broker.js";
import type { HandlersWith } from "@steppe/pipeline";

/** The context of this API's handlers. */
export interface NomadContext extends ServerContext {
  /** The source of the event stream. Absent if it is disabled. */
  readonly events?: EventBroker | undefined;
}

/** One handler for each endpoint. A missing one is a compile error. */
export type Handlers = HandlersWith<Endpoints, NomadContext>;
