import { writeFile } from "node:fs/promises";
import * as path from "node:path";

import { afterAll, expect, test } from "@jest/globals";
import { systemClock } from "@steppe/shared";

import { NodeProof } from "../src/servers/node-proof.js";
import { removeTemporaryDirectories, temporaryDirectory } from "./fixtures.js";

let nowMs = 1_000_000_000_000;
const clock = { ...systemClock, nowMs: () => nowMs };
afterAll(removeTemporaryDirectories);

const open = async (directory: string, introduction = ""): Promise<NodeProof> =>
  NodeProof.open({ directory, introduction, clock });
const signed = (claims: object): string => `h.${Buffer.from(JSON.stringify(claims)).toString("base64url")}.s`;

test("an identity is kept, and the next one asked for when two thirds of its time are over or somebody wants it", async () => {
  const directory = await temporaryDirectory();
  const first = await open(directory);
  expect([first.claims, first.credentials(), first.renewalRequest()]).toEqual([null, {}, { WantsIdentity: true }]);
  const jwt = signed({ iat: nowMs / 1000, exp: nowMs / 1000 + 100, nomad_node_id: "x" });
  await first.accept(jwt);
  expect(first.renewalRequest()).toEqual({});

  const next = await open(directory);
  expect([next.claims?.["nomad_node_id"], next.credentials(), next.renewalRequest()]).toEqual([
    "x",
    { Identity: jwt },
    {},
  ]);
  nowMs += 66_000;
  expect(next.renewalRequest()).toEqual({});
  next.renew();
  expect(next.renewalRequest()).toEqual({ WantsIdentity: true });
  await next.accept(jwt);
  expect(next.renewalRequest()).toEqual({});
  nowMs += 2_000;
  expect(next.renewalRequest()).toEqual({ WantsIdentity: true });
});

test("the introduction is the configuration's, or in a file; a damaged identity is none", async () => {
  const directory = await temporaryDirectory();
  await writeFile(path.join(directory, "intro_token.jwt"), "from.the.file\n");
  await writeFile(path.join(directory, "node-identity.jwt"), "broken");
  const proof = await open(directory);
  expect([proof.credentials(), proof.claims]).toEqual([{ IntroductionToken: "from.the.file" }, null]);
  expect((await open(directory, "configured")).credentials()).toEqual({ IntroductionToken: "configured" });
});
