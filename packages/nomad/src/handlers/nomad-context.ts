import type { Endpoints } from "@steppe/api";

import type { ServerContext } from "@steppe/server-context";
import type { EventBroker } from "../events/event-broker.js";
import type { HandlersWith } from "@steppe/pipeline";

/** What the handlers of this API work with. */
export interface NomadContext extends ServerContext {
  /** What was written last, for those who follow it; absent where that is switched off. */
  readonly events?: EventBroker | undefined;
}

/** One handler for each endpoint: a missing one does not compile. */
export type Handlers = HandlersWith<Endpoints, NomadContext>;
