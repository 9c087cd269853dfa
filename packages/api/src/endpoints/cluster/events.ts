import { defineEndpoints } from "../../endpoint.js";

export const eventEndpoints = defineEndpoints({
  streamEvents: {
    method: "GET",
    path: "/v1/event/stream",
    kind: "stream",
    readsState: "own",
    // The handler checks a capability for each topic.
    capability: "none",
    responseTypes: ["application/json", "text/event-stream"],
    summary:
      "Streams changes as JSON lines or Server-Sent Events. `topic=TOPIC` or `TOPIC:KEY`, repeatable; `index` is the start. `payload=false` sends no objects, and includes services with the provider `consul`.",
  },
});
