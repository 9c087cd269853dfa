import { once } from "node:events";
import { Readable } from "node:stream";

import { expect, test } from "@jest/globals";

import { createHttpServer } from "../../src/server/http-server.js";

test("a logged request with a streamed response stays within Node's limit of listeners", async () => {
  const ignore = () => undefined;
  const lines = [];
  const logger = { debug: (line) => lines.push(line), info: ignore, warn: ignore, error: ignore };
  const body = new Readable({ read: ignore });
  const respond = (request) => {
    request.signal.addEventListener("abort", () => body.destroy());
    return { status: 200, headers: {}, body };
  };
  const server = createHttpServer({
    pipeline: { find: () => respond, notFound: respond },
    logger: { ...logger, isLevelEnabled: () => true },
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  try {
    const requested = once(server, "request");
    const received = await fetch(`http://127.0.0.1:${server.address().port}/v1/logs`);
    const [, response] = await requested;
    expect(response.listenerCount("close")).toBeLessThanOrEqual(response.getMaxListeners());
    body.push(null);
    await Promise.all([once(response, "close"), received.text()]);
    expect(lines).toEqual(["http: request complete"]);
  } finally {
    server.closeAllConnections();
    server.close();
  }
});
