import { expect, test } from "@jest/globals";
import { DNS_HEADER, makeRequest, textResponse, toWireRequest } from "@steppe/pipeline";

import { TestConsul } from "../fixture.js";

test("a lookup in another region does not take the agent's own token there", async () => {
  const sent = [];
  const forwardToRegion = (request) => {
    sent.push(toWireRequest(request));
    return Promise.resolve(textResponse(200, "[]"));
  };
  const consul = new TestConsul({ acl: true, forwardToRegion });
  try {
    const headers = { [DNS_HEADER]: "own-token" };
    await consul.api.pipeline.handle(makeRequest({ url: "/v1/health/service/web?stale=&dc=eu", headers }));
    expect(sent).toHaveLength(1);
    expect(JSON.stringify(sent)).not.toContain("own-token");
  } finally {
    await consul.stop();
  }
});
