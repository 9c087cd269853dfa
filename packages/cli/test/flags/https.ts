import { writeFileSync } from "node:fs";

import { expect } from "@jest/globals";

import { startMockAuthority } from "../../../access/test/https/mock-authority.js";
import type { Stage } from "./caller.js";

async function ingress({ steppe, cluster }: Stage): Promise<void> {
  const authority = await startMockAuthority();
  const { Directory, DirectoryCA } = authority.settings;
  const job = async () => (await steppe.json("job inspect -namespace=steppe-ingress ingress")).Job;
  try {
    writeFileSync("authority.pem", DirectoryCA);
    const own = `setup ingress -detach -acme-directory=${Directory}`;
    await steppe.fails(`${own} -email=ops@example.com`, "self-signed certificate");
    await steppe.fails(`${own} -email=ops@example.com -driver=exec`, "docker or podman");
    // No node has this class, so no proxy starts.
    const choices = "-image=mirror/caddy -driver=podman -node-pool=all -node-class=edge -memory=512";
    await steppe.shows(`${own} -email=ops@example.com -acme-ca-file=authority.pem ${choices}`, "example.com/terms");
    const Tasks = [{ Driver: "podman", Config: { image: "mirror/caddy" }, Resources: { MemoryMB: 512 } }];
    expect(await job()).toMatchObject({
      NodePool: "all",
      Constraints: [{}, { RTarget: "edge" }],
      TaskGroups: [{ Tasks }],
    });
    await steppe.shows(`${own} -email=new@example.com`, "for the account of new@example.com");
    await steppe.shows(`${own} -email=`, `Certificates come from ${Directory}.`);
    await steppe.fails(`${own} -trusted-proxies=10.0.0.0/33`, "addresses or networks");
    await steppe.shows(`${own} -access-log`, "Requests are logged");
    await steppe.shows(`${own} -trusted-proxies=10.0.0.0/24,::1`, "from 10.0.0.0/24, ::1.\nRequests are logged");
    await steppe.shows(`${own} -access-log=false`, "::1.\nCertificates");
    await steppe.shows(own, "::1.\nCertificates");
    await steppe.fails(`${own} -node-class=typo`, 'no node of the class "typo" is ready');
    expect((await job()).Version).toBe(0);
    await steppe.fails(`setup ingress -acme-directory=${Directory} -image=`, "no node runs a proxy");
    expect((await job()).TaskGroups[0].Tasks[0].Config.image).toBe("docker.io/library/caddy:2.11.2");
  } finally {
    await authority.stop();
  }
  await steppe.onTerminal("setup ingress -destroy -yes");
  const Services = [{ Name: "site", Provider: "nomad", PortLabel: "http", HTTPS: ["site.example.com"] }];
  const group = { Name: "g", Count: 0, Networks: [{ DynamicPorts: [{ Label: "http" }] }], Services };
  const Job = { ID: "site", TaskGroups: [{ ...group, Tasks: [{ Name: "t", Driver: "mock_driver" }] }] };
  await cluster.api.put("/v1/jobs", { Job });
  await steppe.formats("job domains site", "0.Domain", "site.example.com");
  await steppe.shows("job domains site", "site.example.com: no ingress runs");
  await steppe.sends("job domains -retry site", "/v1/job/site/domains/retry");
  await steppe.ok("job stop -purge -detach site");
}

export const httpsAreas = [ingress];
