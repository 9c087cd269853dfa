import { once } from "node:events";
import { Socket } from "node:net";
import { TLSSocket } from "node:tls";

import { expect, test } from "@jest/globals";

import { certifiedNames } from "../../src/tls/agent-tls.js";

test("a connection that has closed before its request is handled has no certified names", async () => {
  const socket = Object.assign(new TLSSocket(new Socket()), { authorized: true });
  await once(socket.destroy(), "close");
  expect(socket.getPeerCertificate()).toBeNull();
  expect(certifiedNames(socket)).toEqual([]);
});
