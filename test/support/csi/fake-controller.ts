import type { CSICallResult, CSIInfo, Node } from "@steppe/structs";

const ABILITIES = ["AttachDetach", "Clone", "CreateDelete", "CreateDeleteSnapshot", "Expand"];
const MORE_ABILITIES = ["ListSnapshots", "ListVolumes", "ReadOnlyAttach"];

/** What a node reports that runs the plugin `disks` as a monolith, or in one role. */
export function pluginReports(
  name: string,
  { Healthy = true, MaxVolumes = 100, zone = "a", type = "monolith" } = {},
): Pick<Node, "CSIControllerPlugins" | "CSINodePlugins"> {
  const common = {
    AllocID: "a110c000-1111-4111-8111-111111111111",
    PluginID: "disks",
    Provider: "example.com",
    ProviderVersion: "1.0",
    Healthy,
    HealthDescription: Healthy ? "healthy" : "probe failed",
    RequiresControllerPlugin: true,
  };
  const ControllerInfo = Object.fromEntries([...ABILITIES, ...MORE_ABILITIES].map((one) => [`Supports${one}`, true]));
  const NodeInfo = { ID: `vm-${name}`, MaxVolumes, SupportsExpand: true, AccessibleTopology: { Segments: { zone } } };
  return {
    CSIControllerPlugins: type === "node" ? {} : { disks: { ...common, ControllerInfo } as unknown as CSIInfo },
    CSINodePlugins: type === "controller" ? {} : { disks: { ...common, NodeInfo } as unknown as CSIInfo },
  };
}

// eslint-disable-next-line @typescript-eslint/no-explicit-any -- the messages of csi.proto
type Message = Record<string, any>;

const snapshot = (snapshot_id: string): object => ({
  snapshot_id,
  source_volume_id: "ext-data",
  creation_time: { seconds: 1_800_000_000 },
  ready_to_use: true,
});

/** Stands in for a node agent and its plugin, towards the servers. */
export class FakeController {
  readonly calls: { method: string; request: Message; node: string }[] = [];
  /** The gRPC status with which each method fails. */
  readonly failures = new Map<string, string>();
  /** `VOLUME on NODE`, by their external IDs. */
  readonly attachments = new Set<string>();

  /** Fields that replace those of each method's usual response, given the name of the node that is called. */
  readonly traits = new Map<string, (node: string, usual: Message) => object>();

  /** The calls since the last `take`, as `METHOD VOLUME NODE`. */
  take(): string[] {
    return this.calls
      .splice(0)
      .map(({ method, request }) => [method, request["volume_id"], request["node_id"]].filter(Boolean).join(" "));
  }

  respond(path: string, body: unknown, node = ""): CSICallResult {
    const { Method: method = path.replace("/v1/client/", ""), Request: request = body } = body as Message;
    this.calls.push({ method, request, node });
    const Code = this.failures.get(method);
    // Like some real plugins, it quotes its arguments.
    if (Code) return { Error: { Code, Message: `cannot do ${JSON.stringify(request)}` } };
    const usual = this.#perform(method, request);
    return { Response: { ...usual, ...this.traits.get(method)?.(node, usual) } };
  }

  #perform(method: string, request: Message): object {
    const attachment = `${request["volume_id"]} on ${request["node_id"]}`;
    const capacity_bytes: number = request["capacity_range"]?.required_bytes ?? 2 ** 30;
    switch (method) {
      case "CreateVolume": {
        const accessible_topology: unknown = request["accessibility_requirements"]?.requisite;
        const volume_context = { made: "here" };
        return { volume: { volume_id: `ext-${request["name"]}`, capacity_bytes, volume_context, accessible_topology } };
      }
      case "ValidateVolumeCapabilities":
        return { confirmed: {} };
      case "ControllerPublishVolume":
        this.attachments.add(attachment);
        return { publish_context: { device: "/dev/xvdf" } };
      case "ControllerUnpublishVolume":
        this.attachments.delete(attachment);
        return {};
      case "ControllerExpandVolume":
        return { capacity_bytes, node_expansion_required: true };
      case "CreateSnapshot":
        return { snapshot: snapshot(`snap-${request["name"]}`) };
      case "ListSnapshots": {
        const first = Number(request["starting_token"]);
        const ids = ["snap-0", "snap-1"].slice(first, first + (request["max_entries"] || 2));
        return {
          entries: ids.map((id) => ({ snapshot: snapshot(id) })),
          next_token: ids.at(-1) === "snap-0" ? "1" : "",
        };
      }
      case "ListVolumes":
        return { entries: [{ volume: { volume_id: "ext-data", capacity_bytes } }] };
      default:
        return {};
    }
  }
}
