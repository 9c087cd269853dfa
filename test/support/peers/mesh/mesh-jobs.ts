import { readFileSync } from "node:fs";

import { IS_SOAK } from "../../search.js";
import { applicationTask } from "./mesh-cluster.js";

const on = (node: string) => `constraint {
  attribute = "\${node.unique.name}"
  value     = "${node}"
}`;

const CERTIFICATES = Object.entries({
  cert: '{{ with caLeaf "native" }}{{ .CertPEM }}{{ end }}',
  key: '{{ with caLeaf "native" }}{{ .PrivateKeyPEM }}{{ end }}',
  ca: "{{ range caRoots }}{{ .RootCertPEM }}{{ end }}",
})
  .map(
    ([name, data]) =>
      `template {\ndata = ${JSON.stringify(data)}\ndestination = "secrets/${name}"\nchange_mode = "noop"\n}`,
  )
  .join("\n");

/** The manual's example, with a task in each group. It has no check, and no setting for updates. */
export function manualJob(count: number, revision: number): string {
  const page = readFileSync(new URL("../../../../docs/running-jobs/service-mesh.md", import.meta.url), "utf8");
  const counter = applicationTask("127.0.0.1")
    .replace("8080", "9001")
    .replace("driver", `meta { revision = ${revision} }\ndriver`);
  const groups = /```hcl\n(.*?)```/s
    .exec(page)![1]
    .replace('group "counter" {', () => `group "counter" {\ncount = ${count}\n${counter}`)
    .replace(
      /group "front" {\s+network {/,
      (start) =>
        `${start.replace("network", () => `${applicationTask("0.0.0.0")}\nnetwork`)}\nport "http" { to = 8080 }`,
    );
  // How long calls wait for a replacement follows from this timeout, and only the soak tier has limits on time.
  const timeout = IS_SOAK ? "" : "config { connect_timeout_ms = 60000 }";
  return `job "manual" {\n${groups.replace("upstreams {", `upstreams {\n${timeout}`)}}`;
}

export const LAST_CALL = `job "last-call" {
  type = "batch"
  group "g" {
    network { mode = "bridge" }
    service {
      name = "last-call"
      connect {
        sidecar_service {
          proxy {
            upstreams {
              destination_name = "shop-api"
              local_bind_port  = 9000
            }
          }
        }
      }
    }
    task "main" {
      driver = "raw_exec"
      config { command = "true" }
    }
    task "after" {
      driver = "raw_exec"
      lifecycle { hook = "poststop" }
      config {
        command = "curl"
        args    = ["-sf", "--noproxy", "*", "http://127.0.0.1:9000"]
      }
    }
  }
}`;

export const SHOP = `job "shop" {
  group "api" {
    count = 2
    constraint { distinct_hosts = true }
    restart { delay = "2s" }
    network { mode = "bridge" }
    service {
      name = "shop-api"
      port = "8080"
      tags = ["traefik.enable=true", "traefik.http.routers.api.rule=PathPrefix(\`/\`)"]
      connect {
        sidecar_service {}
      }
      check {
        type     = "http"
        path     = "/health"
        expose   = true
        interval = "1s"
        timeout  = "60s"
      }
    }
    ${applicationTask("127.0.0.1")}
  }
  group "gate" {
    ${on("b")}
    network {
      mode = "bridge"
      port "in" { to = 80 }
    }
    service {
      name = "gate"
      port = "in"
      connect {
        gateway {
          proxy { connect_timeout = "60s" }
          ingress {
            listener {
              port = 80
              service { name = "shop-api" }
            }
          }
        }
      }
    }
  }
  group "native" {
    network {
      mode = "bridge"
      port "http" { to = 8080 }
    }
    service {
      name = "native"
      port = "http"
      connect { native = true }
    }
    ${applicationTask("0.0.0.0").replace("driver", `${CERTIFICATES}\ndriver`)}
  }
  group "transparent" {
    network {
      mode = "bridge"
      port "http" { to = 8080 }
      dns { servers = ["127.0.0.1"] }
    }
    service {
      name = "transparent"
      port = "http"
      connect {
        sidecar_service {
          proxy {
            transparent_proxy {}
          }
        }
      }
    }
    ${applicationTask("0.0.0.0")}
    task "caller" {
      driver = "exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "until curl -sf --noproxy '*' http://shop-api.virtual.consul; do sleep 0.2; done; exec sleep 9999"]
      }
    }
  }
  group "web" {
    ${on("a")}
    network {
      mode = "bridge"
      port "http" { to = 8080 }
      port "metrics" {}
    }
    service {
      name = "\${NOMAD_GROUP_NAME}"
      port = "http"
      connect {
        sidecar_service {
          proxy {
            config { envoy_prometheus_bind_addr = "0.0.0.0:\${NOMAD_PORT_metrics}" }
            upstreams {
              destination_name = "shop-api"
              local_bind_port  = 9000
              config { connect_timeout_ms = 60000 }
            }
            upstreams {
              destination_name = "outside"
              local_bind_port  = 9001
            }
          }
        }
      }
    }
    ${applicationTask("0.0.0.0")}
  }
}`;
