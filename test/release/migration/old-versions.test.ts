// Older versions of Nomad as the source. .ci/install provides them.
import { expect, test } from "@jest/globals";

import { missingPrograms, unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";
import { startPeer } from "../../support/peers/peer.js";
import {
  deployed,
  migrate,
  mockJob,
  NOMAD_TOKEN,
  startMirror,
  startNewCluster,
  write,
} from "../../support/peers/migration/clusters.js";

const Services = [{ Name: "web", Provider: "nomad", PortLabel: "http" }];
const WEB = mockJob("web", { Networks: [{ DynamicPorts: [{ Label: "http" }] }], Services }, { Datacenters: ["dc1"] });
const stopping = async (starting) =>
  starting.then((target) => Object.assign(target, { [Symbol.asyncDispose]: target.stop }));

for (const executable of ["nomad-1.3", "nomad-1.7", "nomad-1.9"])
  unlessMissing(missingPrograms(executable)).describe(executable, () => {
    test("a cluster is copied, mirrored, switched, switched back and finished", async () => {
      await using here = await stopping(startNewCluster());
      await using nomad = await stopping(
        startPeer("nomad", { acl: { enabled: true } }, { executable, token: NOMAD_TOKEN }),
      );
      const succeeds = async (...words: string[]) =>
        expect(await migrate({ here, nomad }, ...words)).toMatchObject({ code: 0 });
      const listed = async () => (await nomad.json("GET /v1/service/web")).map(({ JobID }) => JobID);
      await write(nomad, "PUT /v1/jobs", { Job: WEB });
      await deployed(nomad, "web");
      await succeeds();
      {
        await using _mirror = await startMirror({ here, nomad });
        await succeeds("switch", "-drain", "1ms", "web");
        await until(async () => (await listed()).join() === "steppe-mirror");
        await write(here, "PUT /v1/jobs", { Job: { ...WEB, Meta: { changed: "here" } } });
        await succeeds("switch", "-back", "-drain", "1ms", "web");
        expect(await nomad.json("GET /v1/job/web")).toMatchObject({ Stop: false, Meta: { changed: "here" } });
        await until(async () => (await listed()).join() === "web");
      }
      await succeeds("switch", "-drain", "1ms", "-all");
      await succeeds();
      await succeeds("finish");
    });
  });
