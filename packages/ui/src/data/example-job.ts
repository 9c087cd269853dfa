import type { NodeListStub } from "@steppe/structs";

import { request } from "./request.js";

/** The drivers that can run the example, the preferred one first. The last two need to pull an image. */
const DRIVERS = ["exec", "raw_exec", "docker", "podman"] as const;
const NODES_MAX = 50;

/** The text of a small job, with a driver that one of the cluster's nodes has. */
export async function exampleJob(): Promise<string> {
  // A token that may run jobs need not be allowed to list nodes.
  const nodes = await request<NodeListStub[]>("/v1/nodes", { query: { per_page: NODES_MAX } }).catch(() => []);
  const isUsable = (name: string): boolean =>
    nodes.some(({ Status, Drivers }) => Status === "ready" && Drivers?.[name]?.Healthy);
  const driver = DRIVERS.find(isUsable) ?? DRIVERS[0];
  const image = driver.endsWith("exec") ? "" : '\n        image   = "docker.io/library/busybox:1"';
  return `job "hello" {
  datacenters = ["*"]
  type        = "service"

  group "greeters" {
    count = 1

    task "greet" {
      driver = "${driver}"

      config {${image}
        command = "/bin/sh"
        args    = ["-c", "while true; do echo hello from $NOMAD_ALLOC_ID; sleep 2; done"]
      }

      resources {
        cpu    = 50 # MHz
        memory = 32 # MB
      }
    }
  }
}
`;
}
