import { expect, test } from "@jest/globals";
import { createClient } from "@steppe/client";

import { clientHealth, clientStatistics } from "../src/node/client-report.js";

test("an agent whose client has not started yet says so, and goes on", () => {
  const client = createClient({} as never);
  expect(clientHealth(client)).toEqual({ ok: false, message: "no server has answered this client yet" });
  expect(clientStatistics(client)).toMatchObject({ node_id: "", num_allocations: "0", last_heartbeat: "never" });
});
