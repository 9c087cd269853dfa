import { expect, test } from "@jest/globals";
import { attributeText } from "@steppe/structs/devices";
import * as fc from "fast-check";

import { smiReport } from "../../../test/support/containers/nvidia-smi.js";
import { customResources } from "../src/fingerprint/custom-resources.js";
import { type Gpu, parseGpus } from "../src/hooks/gpus/nvidia-smi.js";

const CARD = { id: "GPU-a", minor: 3 };
const textsOf = ({ attributes }: Gpu) =>
  Object.fromEntries(Object.entries(attributes).map(([name, value]) => [name, attributeText(value)]));

test("a card has the attributes that Nomad's plugin documents", () => {
  const [gpu] = parseGpus(smiReport([CARD]), "");
  expect(gpu).toMatchObject({ id: "GPU-a", model: "Tesla T4", minorNumber: 3, fault: "" });
  expect(textsOf(gpu)).toEqual({
    memory: "15360 MiB",
    power: "70 W",
    bar1: "256 MiB",
    driver_version: "550.54.15",
    cores_clock: "1590 MHz",
    memory_clock: "5001 MHz",
    pci_bandwidth: "15760 MB/s",
    display_state: "Disabled",
    persistence_mode: "Enabled",
  });
});

test("a value that the card does not report is left out", () => {
  const [gpu] = parseGpus(smiReport([CARD]).replace("70.00 W", "N/A").replace("16x", "Unknown Error"), "");
  expect(Object.keys(gpu.attributes).filter((name) => /power|pci/.test(name))).toEqual([]);
});

test.each([
  ["<gpu_reset_status><reset_required>Yes</reset_required></gpu_reset_status>", "needs a reset"],
  ["<gpu_recovery_action>Drain and Reset</gpu_recovery_action>", "Drain and Reset"],
  ["<fan_speed>GPU is lost</fan_speed>", "lost"],
])("%s makes a card unhealthy", (more, fault) => {
  expect(parseGpus(smiReport([{ ...CARD, more }]), "")[0].fault).toContain(fault);
});

test("the MIG instances of a card take its place", () => {
  const instance = (index: number, memory: number) =>
    `<mig_device><index>${index}</index><fb_memory_usage><total>${memory} MiB</total></fb_memory_usage></mig_device>`;
  const more = `<mig_mode><current_mig>Enabled</current_mig></mig_mode><mig_devices>${instance(0, 19968)}${instance(1, 4864)}</mig_devices>`;
  const list = [
    "GPU 0: A100 (UUID: GPU-a)",
    "  MIG 3g.20gb     Device  0: (UUID: MIG-x)",
    "  MIG 1g.5gb      Device  1: (UUID: MIG-y)",
    "GPU 1: Tesla T4 (UUID: GPU-b)",
  ].join("\n");
  const gpus = parseGpus(
    smiReport([
      { ...CARD, model: "A100", more },
      { id: "GPU-b", minor: 4 },
    ]),
    list,
  );
  expect(gpus.map((gpu) => `${gpu.id} ${gpu.model} ${textsOf(gpu).memory}`)).toEqual([
    "MIG-x A100 MIG 3g.20gb 19968 MiB",
    "MIG-y A100 MIG 1g.5gb 4864 MiB",
    "GPU-b Tesla T4 15360 MiB",
  ]);
});

test("a report that is cut off and followed by anything yields only whole cards", async () => {
  const report = smiReport([CARD, { id: "GPU-b", minor: 4 }]);
  const whole = parseGpus(report, "");
  await fc.assert(
    fc.property(fc.nat(report.length), fc.string(), (length, rest) => {
      const gpus = parseGpus(`${report.slice(0, length)}\n${rest}`, rest);
      expect(gpus).toEqual(whole.slice(0, report.slice(0, length).split("</gpu>").length - 1));
    }),
  );
});

test.each([
  [{}, "needs count or ids"],
  [{ count: 1, ids: ["a", "b"] }, "remove count"],
  [{ ids: ["a", "a"] }, "occurs twice"],
  [{ ids: ["a,b"] }, "no comma"],
])("the resource %j is refused", (dongle, reason) => {
  expect(() => customResources({ dongle: { count: undefined, ids: undefined, ...dongle } })).toThrow(reason);
});
