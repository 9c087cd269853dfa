/** A driver and the part of its `config` block that chooses the image. */
export interface Runtime {
  readonly driver: string;
  readonly config: string;
}

const onNodes = (nodes: readonly string[]): string => `constraint {
    attribute = "\${node.unique.name}"
    operator  = "set_contains_any"
    value     = "${nodes.join(",")}"
  }`;

export interface PluginJob {
  readonly id: string;
  readonly plugin: string;
  readonly type: "controller" | "node" | "monolith";
  readonly nodes: readonly string[];
  /** driver/main.go describes the kinds. */
  readonly kind?: "attached" | "shares" | "local";
  /** `raw_exec` by default. */
  readonly runtime?: Runtime;
}

/** The mock driver, whose program and state are in `storage`. */
export function pluginJob({ id, plugin, type, nodes, runtime, kind = "attached" }: PluginJob, storage: string): string {
  const directory = runtime ? "/storage" : storage;
  return `job "${id}" {
  type = "system"
  ${onNodes(nodes)}
  group "plugin" {
    restart {
      attempts = 1000
      interval = "1h"
      delay    = "100ms"
    }
    task "plugin" {
      driver      = "${runtime?.driver ?? "raw_exec"}"
      kill_signal = "SIGKILL"
      config {
        command = "${directory}/csi-mock"
        args    = ["-dir", "${directory}", "-kind", "${kind}", "-node", "\${node.unique.name}"]
        ${runtime ? `${runtime.config}\n cap_add = ["sys_admin"]\n volumes = ["${storage}:/storage"]` : ""}
      }
      csi_plugin {
        id             = "${plugin}"
        type           = "${type}"
        health_timeout = "10m"
      }
      resources {
        cpu    = 10
        memory = 64
      }
    }
  }
}`;
}

/** Like a database, it locks its files while it runs, and notes if it cannot. A container has no `flock`. */
const DATABASE = [
  "umask 0",
  "exec 9>>/data/lock",
  "test ! -x /usr/bin/flock || flock -n 9 || echo $NOMAD_JOB_ID >>/data/second-writers",
  "echo $NOMAD_JOB_ID@$NODE >>/data/rows",
  "exec busybox sleep 3600",
].join("; ");

export interface UserJob {
  readonly id: string;
  readonly volume: string;
  readonly nodes: readonly string[];
  /** `exec` by default. */
  readonly runtime?: Runtime;
  readonly script?: string;
  readonly accessMode?: string;
  readonly attachmentMode?: string;
  readonly readOnly?: boolean;
  readonly reschedules?: boolean;
}

/** A task that has the volume at /data. */
export function userJob({ id, volume, nodes, runtime, script = DATABASE, ...options }: UserJob): string {
  return `job "${id}" {
  ${onNodes(nodes)}
  update { max_parallel = 0 }
  ${options.reschedules ? "" : "reschedule {\n attempts = 0\n unlimited = false\n }"}
  group "g" {
    restart {
      attempts = 10
      delay    = "100ms"
    }
    volume "data" {
      type            = "csi"
      source          = "${volume}"
      access_mode     = "${options.accessMode ?? "single-node-writer"}"
      attachment_mode = "${options.attachmentMode ?? "file-system"}"
      read_only       = ${options.readOnly ?? false}
    }
    task "t" {
      driver      = "${runtime?.driver ?? "exec"}"
      kill_signal = "SIGKILL"
      config {
        command = "/bin/busybox"
        args    = ["sh", "-c", ${JSON.stringify(script)}]
        ${runtime?.config ?? ""}
      }
      env { NODE = "\${node.unique.name}" }
      volume_mount {
        volume      = "data"
        destination = "/data"
      }
      resources {
        cpu    = 10
        memory = 32
      }
    }
  }
}`;
}
