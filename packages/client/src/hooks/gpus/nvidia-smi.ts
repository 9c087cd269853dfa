// Reads the cards of a node from `nvidia-smi -q -x` and `nvidia-smi -L`. Source: nvidia-smi(1). The attributes' names
// and units are those of Nomad's documentation, "NVIDIA GPU device plugin".

/** An attribute in the form of Nomad's API. */
export type Attribute = Readonly<Record<"Int" | "Float" | "String" | "Bool" | "Unit", number | string | null>>;

/** A card, or one MIG instance of a card that is partitioned. */
export interface Gpu {
  readonly id: string;
  readonly model: string;
  readonly busId: string;
  /** The N of /dev/nvidiaN. Undefined if the driver has no such files, as under WSL. */
  readonly minorNumber: number | undefined;
  readonly attributes: Readonly<Record<string, Attribute>>;
  /** Empty if it is healthy. */
  readonly fault: string;
}

const ID = /^GPU-[\w-]{1,64}$/;
const MIG_LINE = /^\s+MIG (\S+)\s+Device\s+(\d+): \(UUID: (MIG-[\w/-]{1,80})\)/gm;
/** What one lane carries in one direction, in MB/s, by generation of PCI Express. */
const LANE_MB_PER_SECOND = [250, 500, 985, 1969, 3938, 7563];
const NO_ATTRIBUTE = { Int: null, Float: null, String: null, Bool: null, Unit: "" };

/** The contents of the elements with this name. In this format no element is nested in one of its own name. */
function elements(xml: string, name: string): string[] {
  return xml
    .split(`</${name}>`)
    .slice(0, -1)
    .flatMap((part) => {
      const start = new RegExp(`<${name}(?: [^<>]*)?>`).exec(part);
      return start ? [part.slice(start.index + start[0].length)] : [];
    });
}

/** The text of the first element at this path of descendants, or "". */
const textAt = (xml: string, ...path: string[]): string =>
  path.reduce((inner, name) => elements(inner, name)[0] ?? "", xml).trim();

/** Undefined for `N/A`, and for the error messages that take the place of a value. */
function numberOf(text: string): number | undefined {
  const value = Number.parseFloat(text);
  return Number.isFinite(value) ? Math.round(value) : undefined;
}

/** `report` is the output of `-q -x`, and `list` that of `-L`. A card that the report has no ID for is left out. */
export function parseGpus(report: string, list: string): Gpu[] {
  const driverVersion = textAt(report, "driver_version");
  return elements(report, "gpu").flatMap((whole) => {
    // The instances have elements of the same names as their card.
    const instances = elements(whole, "mig_device");
    const xml = instances.reduce((rest, instance) => rest.replace(instance, ""), whole);
    const card: Gpu = {
      id: textAt(xml, "uuid"),
      model: textAt(xml, "product_name"),
      busId: textAt(xml, "pci_bus_id"),
      minorNumber: numberOf(textAt(xml, "minor_number")),
      attributes: { ...memoryAttributes(xml), ...cardAttributes(xml, driverVersion) },
      fault: faultOf(xml),
    };
    if (!ID.test(card.id)) return [];
    return textAt(xml, "current_mig") === "Enabled" ? partitionsOf(card, instances, list) : [card];
  });
}

function partitionsOf(card: Gpu, instances: readonly string[], list: string): Gpu[] {
  const lines = list.split(/^(?=GPU )/m).find((section) => section.includes(`(UUID: ${card.id})`)) ?? "";
  return [...lines.matchAll(MIG_LINE)].map(([, profile, index, id = ""]) => {
    const { memory: _memory, bar1: _bar1, ...shared } = card.attributes;
    const own = memoryAttributes(instances.find((xml) => textAt(xml, "index") === index) ?? "");
    return { ...card, id, model: `${card.model} MIG ${profile}`, attributes: { ...own, ...shared } };
  });
}

const amount = (name: string, Int: number | undefined, Unit: string): Record<string, Attribute> =>
  Int === undefined ? {} : { [name]: { ...NO_ATTRIBUTE, Int, Unit } };

const word = (name: string, text: string | undefined): Record<string, Attribute> =>
  !text || text === "N/A" ? {} : { [name]: { ...NO_ATTRIBUTE, String: text } };

const memoryAttributes = (xml: string): Record<string, Attribute> => ({
  ...amount("memory", numberOf(textAt(xml, "fb_memory_usage", "total")), "MiB"),
  ...amount("bar1", numberOf(textAt(xml, "bar1_memory_usage", "total")), "MiB"),
});

/** Limits instead of present readings, which would register the node again at each fingerprint. */
function cardAttributes(xml: string, driverVersion: string): Record<string, Attribute> {
  const power = textAt(xml, "gpu_power_readings", "current_power_limit") || textAt(xml, "power_limit");
  const lane = LANE_MB_PER_SECOND[(numberOf(textAt(xml, "max_link_gen")) ?? 0) - 1];
  const width = numberOf(textAt(xml, "max_link_width"));
  // Newer drivers have `display_attached`, and a notice of deprecation in `display_mode`.
  const attached = textAt(xml, "display_attached");
  const display = attached === "Yes" ? "Enabled" : attached === "No" ? "Disabled" : textAt(xml, "display_mode");
  return {
    ...amount("power", numberOf(power), "W"),
    ...amount("cores_clock", numberOf(textAt(xml, "max_clocks", "sm_clock")), "MHz"),
    ...amount("memory_clock", numberOf(textAt(xml, "max_clocks", "mem_clock")), "MHz"),
    ...amount("pci_bandwidth", lane && width && lane * width, "MB/s"),
    ...word("driver_version", driverVersion),
    ...word("display_state", /^(?:En|Dis)abled$/.exec(display)?.[0]),
    ...word("persistence_mode", textAt(xml, "persistence_mode")),
  };
}

function faultOf(xml: string): string {
  const action = textAt(xml, "gpu_recovery_action");
  if (xml.includes("GPU is lost")) return "nvidia-smi reports that it is lost";
  if (/reset|reboot/i.test(action)) return `nvidia-smi recommends the recovery action "${action}"`;
  const needsReset = textAt(xml, "reset_required") === "Yes" || xml.includes("GPU requires reset");
  return needsReset ? "nvidia-smi reports that it needs a reset" : "";
}
