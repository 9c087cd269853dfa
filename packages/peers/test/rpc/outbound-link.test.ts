import { once } from "node:events";
import { createServer } from "node:net";

import { expect, test } from "@jest/globals";

import { until } from "../../../../test/support/until.js";
import { silentLogger, startTransport } from "./fixtures.js";

test("two reasons for a missing connection are logged once each, although they alternate", async () => {
  let attempts = 0;
  const peer = createServer((socket) =>
    socket.once("data", () => (++attempts % 2 ? socket.resetAndDestroy() : socket.end())),
  );
  await once(peer.listen(0, "127.0.0.1"), "listening");
  const warnings = [];
  const { transport } = await startTransport(
    1,
    {},
    { logger: { ...silentLogger, warn: (text) => warnings.push(text) } },
  );
  try {
    transport.setPeer(2, `127.0.0.1:${peer.address().port}`);
    await until(() => attempts >= 5);
    expect(warnings).toHaveLength(2);
  } finally {
    await transport.close();
    peer.close();
  }
});
