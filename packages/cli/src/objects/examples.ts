import { writeFileSync } from "node:fs";

import { errors, fileReason } from "../errors.js";
import type { Invocation } from "../invocation.js";

interface Example {
  readonly title: string;
  readonly path: string;
  readonly text: string;
}

/** The example specifications that the `init` commands write, by command group. */
export const EXAMPLES = {
  var: {
    title: "Example variable specification",
    path: "spec.nv.hcl",
    text: 'path = "path/to/variable"\n\nitems {\n  key1 = "value 1"\n  key2 = "value 2"\n}\n',
  },
  quota: {
    title: "Example quota specification",
    path: "spec.hcl",
    text: `name        = "default-quota"
description = "Limit the shared default namespace"

# One limit for each region. 0 is no limit, -1 allows nothing.
limit {
  region = "global"

  region_limit {
    cores      = 0
    cpu        = 2500
    memory     = 1000
    memory_max = 1000
    ports      = 100

    device "nvidia/gpu/1080ti" {
      count = 1
    }

    storage {
      variables = 1000 # in MB
    }
  }
}
`,
  },
  "node pool": {
    title: "Example node pool specification",
    path: "pool.nomad.hcl",
    text: `node_pool "example" {
  description = "Nodes of one kind: a node names its pool as client.node_pool, a job as node_pool"

  meta {
    team = "example"
  }

  # How jobs of this pool are placed, where that differs from the rest of the cluster.
  # scheduler_config {
  #   scheduler_algorithm             = "spread" # or binpack
  #   memory_oversubscription_enabled = true
  # }
}
`,
  },
  volume: {
    title: "Example volume specification",
    path: "volume.hcl",
    text: `name      = "example"
type      = "host"
plugin_id = "mkdir"

# Without node_id the scheduler chooses a node, among those of node_pool that fulfil the constraints.
# node_pool = "default"

capability {
  access_mode     = "single-node-writer"
  attachment_mode = "file-system"
}

# constraint {
#   attribute = "\${attr.kernel.name}"
#   value     = "linux"
# }
`,
  },
  csiVolume: {
    title: "Example volume specification",
    path: "volume.hcl",
    text: `id        = "example"
type      = "csi"
plugin_id = "my-plugin" # the id in the plugin's csi_plugin block

# For "volume create". A larger capacity_min later expands the volume.
capacity_min = "10GiB"

# For "volume register": the volume's ID in the storage system.
# external_id = "vol-23452345"

capability {
  access_mode     = "single-node-writer"
  attachment_mode = "file-system"
}

mount_options {
  fs_type = "ext4"
}

# The plugin's manual says which parameters and secrets it takes.
# parameters { type = "ssd" }
# secrets { password = "..." }
`,
  },
} satisfies Readonly<Record<string, Example>>;

export async function writeExample(invocation: Invocation, kind: keyof typeof EXAMPLES): Promise<number> {
  const [format = "hcl", type = "host"] = [invocation.flags.text("out"), invocation.flags.text("type")];
  if (format !== "hcl" && format !== "json")
    throw errors.flagValue({ flag: "out", expected: "hcl or json", value: format });
  if (type !== "host" && type !== "csi") throw errors.flagValue({ flag: "type", expected: "host or csi", value: type });
  const { title, path, text }: Example = EXAMPLES[type === "csi" ? "csiVolume" : kind];
  const json = invocation.flags.switch("json") || format === "json";
  const name = invocation.args[0] ?? (json ? path.replace(/hcl$/, "json") : path);
  writeNew(invocation, name, title, json ? await inJson(text, path) : text);
  return 0;
}

async function inJson(text: string, path: string): Promise<string> {
  const { decodeHcl } = await import("@steppe/hcl");
  return `${JSON.stringify(decodeHcl(text, path), null, 2)}\n`;
}

/** Creates a file, and never overwrites an existing one. `-` is the standard output. */
export function writeNew({ out, flags }: Invocation, path: string, title: string, text: string): void {
  if (path === "-") return out.line(text.trimEnd());
  try {
    writeFileSync(path, text, { flag: "wx" });
  } catch (error) {
    const taken = (error as { code?: unknown }).code === "EEXIST";
    const reason = taken ? `${path} already exists` : `cannot write ${path}: ${fileReason(error)}`;
    throw errors.invalid({ reason }, error);
  }
  if (!flags.switch("quiet")) out.line(`${title} written to ${path}`);
}
