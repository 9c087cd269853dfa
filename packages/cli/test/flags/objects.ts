import { writeFileSync } from "node:fs";

import { expect } from "@jest/globals";

import { until } from "../../../../test/support/until.js";
import { running, type Stage, withServer } from "./caller.js";
import { namedList } from "./lists.js";

async function quotasNamespacesAndPools({ steppe }: Stage): Promise<void> {
  const Limits = [{ Region: "global", RegionLimit: { CPU: 100 } }];
  for (const kind of ["quota", "namespace", "node pool"]) {
    for (const Name of ["one", "two"]) {
      writeFileSync("object", JSON.stringify({ Name, Description: "Ours", ...(kind === "quota" && { Limits }) }));
      await steppe.ok(`${kind} apply -json object`);
    }
    writeFileSync("object", 'name = "three"');
    await steppe.fails(`${kind} apply -json object`, "Invalid JSON");
    await namedList(steppe, `${kind} list`);
  }
  await steppe.formats("quota status one", "Description", "Ours");
  await steppe.formats("quota inspect one", "Spec.Name", "one");
  await steppe.ok("namespace apply -description=Theirs -quota=one one");
  expect(await steppe.json("namespace status one")).toMatchObject({ Description: "Theirs", Quota: "one" });
  await steppe.template("namespace status one", "Quota", "one");
  await steppe.adds("namespace status one", "-verbose", "Capabilities");
  await steppe.formats("node pool info one", "Description", "Ours");
  await steppe.adds("node pool info one", "-verbose", "Scheduler Configuration");
}

async function otherNamespaces({ steppe }: Stage): Promise<void> {
  writeFileSync("cart.hcl", 'job "cart" {\n group "g" {\n count = 0\n task "t" { driver = "mock_driver" }\n }\n}');
  await steppe.ok("job run -detach -namespace=two cart.hcl");
  await steppe.ok("var put -namespace=two cart/db a=1");
  const hint = /another namespace has this \w+: add -namespace=two\n$/;
  for (const line of ["job rebalance cart", "job rebalance -cancel cart", "var get cart/db"])
    await steppe.fails(line, hint);
  for (const line of ["var purge cart/db", "eval list -job=cart", "scaling policy list -job=cart"])
    expect(await steppe.run(line)).toMatchObject({ code: 0, err: expect.stringMatching(hint) });
  await steppe.fails("var get -namespace=two -item=b cart/db", /"b" found\n$/);
  await steppe.ok("var purge -namespace=two cart/db");
  await steppe.ok("job stop -purge -detach -namespace=two cart");
}

async function variables({ steppe }: Stage): Promise<void> {
  await steppe.formats("var put v/one a=1", "Items.a", "1");
  const { ModifyIndex } = await steppe.json("var put v/two a=2");
  await steppe.fails("var put -check-index=1 v/two a=3", `which is ${ModifyIndex}`);
  await steppe.shows("var put -check-index=1 -force -out=table v/two a=3", "a = 3");
  writeFileSync("variable", 'items { a = "4" }');
  await steppe.fails("var put -in=json v/two @variable", "Invalid JSON");
  expect(await steppe.run("var put -in=hcl -verbose -template {{.Items.a}} v/two @variable")).toEqual({
    code: 0,
    out: "4\n",
    err: 'Writing to path "v/two"\n',
  });
  await steppe.shows("var put -out=none v/two a=4", /^Created variable "v\/two" with modify index \d+$/);
  writeFileSync(".env", "a=4 # four\n");
  await steppe.formats("var put v/two @.env", "Items.a", "4");
  await steppe.shows("var init -", /^path += /m);
  await steppe.ok("var put v/one a=1 b=2");
  await steppe.onTerminal("var put -yes v/one a=1");
  await steppe.fails("var put v/two secret", /^steppe: argument 2 must have the form KEY=VALUE\n$/);
  await steppe.formats("var get v/two", "Items.a", "4");
  expect(await steppe.ok("var get -item=a v/two")).toBe("4");
  expect(await steppe.ok("var get -out=go-template -template {{.Path}} v/two")).toBe("v/two");
  await steppe.formats("var list -prefix=v/t", "0.Path", "v/two");
  expect(await steppe.ok("var list -out=terse -filter 'VariableMetadata.Path == `v/one`'")).toBe("v/one");
  expect(await steppe.ok("var list -template '{{len .}}' v/")).toBe("2");
  await steppe.pages("var list");
  await steppe.fails("var purge -check-index=1 v/two", "Check-and-Set conflict");
}

async function locks({ steppe, cluster }: Stage): Promise<void> {
  const { code, err } = await steppe.run("var lock -verbose -ttl=20s -delay=11s lock exit 3");
  expect([code, err]).toEqual([3, 'Acquired the lock of "lock"\nReleased the lock of "lock"\n']);
  expect(steppe.requests).toContain('"Lock":{"TTL":"20s","LockDelay":"11s"}');
  await steppe.fails("var lock -shell=false lock exit 3", "cannot run exit");
  await cluster.api.put("/v1/var/held?lock-acquire", { Path: "held", Lock: { TTL: "10m" } });
  await steppe.ok("var lock -early-return held exit 3");
  await withServer(
    (_request, response) => response.writeHead(500).end("broken"),
    (address) => steppe.fails(`var lock -address=${address} -max-retry=2 -backoff=1ms lock true`, "broken"),
  );
  expect(steppe.requests.trim().split("\n")).toHaveLength(3);
}

async function volumes(stage: Stage): Promise<void> {
  const { steppe } = stage;
  const nodes: string[] = (await steppe.ok("node status -quiet")).split("\n");
  const capability = 'capability {\n access_mode = "single-node-multi-writer"\n attachment_mode = "file-system"\n}';
  for (const [index, [verb, source]] of [
    ["create", 'plugin_id = "mkdir"'],
    ["register", `host_path = "${process.cwd()}"`],
  ].entries()) {
    writeFileSync("volume.hcl", `name = "${verb}"\nnode_id = "${nodes[index]}"\n${source}\n${capability}`);
    const id = (await steppe.ok(`volume ${verb} -detach -verbose -policy-override volume.hcl`)).split(" ").at(-1)!;
    await steppe.shows(`volume ${verb} -id=${id} volume.hcl`, id);
    expect(steppe.requests).toContain(`"ID":"${id}"`);
  }
  const [volume] = await steppe.json(`volume status -node=${nodes[0]}`);
  expect(volume.Name).toBe("create");
  await steppe.template(`volume status ${volume.ID.slice(0, 8)}`, "Name", "create");
  await steppe.adds("volume status -short", "-verbose", volume.ID);
  await steppe.removes("volume status", "-node-pool=one", "create");
  await steppe.removes("volume status", "-type=csi", "create");
  await steppe.removes("volume status", "-plugin_id=mkdir", "register");
  await claims(stage);
  await steppe.sends(
    `volume delete -type=host -force -secret a=b -yes ${volume.ID.slice(0, 7)}`,
    /DELETE .*force=true/,
  );
  const registered = await steppe.json("volume status register");
  await steppe.shows(`volume deregister -yes ${registered.ID.slice(0, 7)}`, "Its files stay");
  await steppe.shows("plugin status -type=csi -short -verbose", "No CSI plugins");
  await steppe.fails("plugin status -type=host", "-type needs csi");
  expect([await steppe.json("plugin status"), await steppe.ok("plugin status -t '{{len .}}'")]).toEqual([[], "0"]);
}

async function claims(stage: Stage): Promise<void> {
  const { steppe } = stage;
  const group = (name: string): string => `group "${name}" {
    volume "v" {
      type = "host"
      source = "${name}"
      sticky = true
      access_mode = "single-node-multi-writer"
      attachment_mode = "file-system"
    }
    task "t" {
      driver = "mock_driver"
      config { run_for = "1h" }
    }
  }`;
  writeFileSync("sticky.hcl", `job "sticky" {\n${group("create")}\n${group("register")}\n}`);
  await steppe.ok("job run -detach sticky.hcl");
  await running(stage, "sticky", 2);
  await steppe.pages("volume claim list");
  await steppe.formats("volume claim list -group=register", "0.VolumeName", "register");
  await steppe.removes("volume claim list", "-job=other", "sticky");
  await steppe.removes("volume claim list", "-volume-name=create", "register");
  const [first, second] = await steppe.json("volume claim list");
  await steppe.adds("volume claim list", "-verbose", first.ID);
  await steppe.ok(`volume claim delete -y ${first.ID.slice(0, 7)}`);
  await steppe.ok(`volume claim delete -yes ${second.ID.slice(0, 7)}`);
  expect(await steppe.json("volume claim list")).toEqual([]);
  await steppe.ok("job stop -purge -detach sticky");
  await until(async () => !/running/.test(await steppe.ok("alloc status")), "the end of the allocations");
}

export const objectAreas = [quotasNamespacesAndPools, otherNamespaces, variables, locks, volumes];
