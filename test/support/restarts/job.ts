/** Is part of every secret, so that a search of the disk finds any of them. */
export const MARKER = "marked-secret";

export interface JobOptions {
  /** The directory of the node in which the tasks note what happens to them. */
  readonly notes: string;
  readonly artifacts: string;
  /** The mesh needs the built-in catalog. */
  readonly mesh: boolean;
  /** Uses what earlier releases did not keep: an ended task's value, and a template's source, time and instances. */
  readonly needsRecords: boolean;
  /** Earlier releases find no GPU. */
  readonly gpu: boolean;
  /** Earlier releases lack `container_healthcheck`. */
  readonly containerCheck: boolean;
  /** Another value is an update in place. */
  readonly tag: string;
  /** Another value replaces the allocation. */
  readonly generation: number;
}

const variable = (name: string): string => `{{ with nomadVar "nomad/jobs/${name}" }}{{ .value }}{{ end }}`;

const template = (destination: string, data: string, more = ""): string => `template {
  destination = "${destination}"
  data        = ${JSON.stringify(data)}
  splay       = "1s"
  ${more}
}`;

const shell = (script: string, device = ""): string => `config {
  command = "/bin/sh"
  args    = ["-c", ${JSON.stringify(script)}]
}
kill_signal = "SIGTERM"
resources {
  cpu    = 10
  memory = 32
  ${device}
}`;

/** As a Compose file's check: it passes only with a value that the job does not hold. */
const CONTAINER_CHECK = `check {
  type                  = "script"
  container_healthcheck = true
  command               = "/bin/sh"
  args                  = ["-c", "test $0 = \\"$(cut -d' ' -f1 /secrets/passwords)\\"", "\${secret.variable.value}"]
  interval              = "5s"
  timeout               = "30s"
}`;

const IDLE = "while :; do sleep 1 & wait $!; done";
const digest = (text: string): string => `$(echo ${text} | md5sum | cut -c1-8)`;

/** A job without restart attempts that uses every hook, each in the ways that a restart of the agent could disturb. */
export function everyHookJob(options: JobOptions): string {
  const { notes, artifacts, mesh, needsRecords, gpu, containerCheck, tag, generation } = options;
  const main = [
    "trap 'cat /local/backend >>/notes/signals' HUP",
    "echo edited >>/local/edited",
    `echo ${generation} >>/alloc/data/generations`,
    "echo row >>/data/rows",
    ...(needsRecords ? ["rm -f /local/source"] : []),
    `echo main $DOMAIN ${digest("$VAULT_TOKEN")} ${digest("$(cat /secrets/lease)")} >>/notes/starts`,
    IDLE,
  ];
  return `job "all" {
  # Only the jobs of Compose projects have the hook for databases.
  meta { compose_project = "all" }
  update { max_parallel = 0 }
  # The shutdown interrupts the CSI plugin too, so the tasks wait for it afterwards.
  depends_on {
    job       = "plugin"
    condition = "started"
  }
  group "g" {
    restart {
      attempts = 0
      mode     = "fail"
    }
    reschedule {
      attempts  = 0
      unlimited = false
    }
    ephemeral_disk { sticky = true }
    network {
      mode = "bridge"
      port "http" { to = 8080 }
    }
    volume "notes" {
      type   = "host"
      source = "notes"
    }
    volume "data" {
      type            = "csi"
      source          = "data"
      access_mode     = "single-node-writer"
      attachment_mode = "file-system"
    }
    service {
      name = "all"
      port = "http"
      tags = ["${tag}", "${needsRecords ? "${ROLE}" : "from-init"}"]
      ${mesh ? 'connect {\nsidecar_service {}\nsidecar_task { shutdown_delay = "0s" }\n}' : ""}
    }
    task "init" {
      driver = "raw_exec"
      lifecycle { hook = "prestart" }
      ${shell(`echo init >>${notes}/starts`)}
      ${template("local/env", "ROLE=from-init", "env = true")}
    }
    task "side" {
      driver = "raw_exec"
      lifecycle {
        hook    = "prestart"
        sidecar = true
      }
      ${shell(`echo side >>${notes}/starts; ${IDLE}`, gpu ? 'device "gpu" {}' : "")}
      identity {
        env  = true
        file = true
      }
      ${template("secrets/config", '{{ env "NOMAD_TOKEN" }} {{ env "AGENT_START" }}')}
      ${template("local/stamped", `{{ timestamp "15:04:05.000" }} ${variable("constant")}`, needsRecords ? "" : 'change_mode = "noop"')}
      ${needsRecords ? template("local/outside", '{{ range service "outside" }}{{ .Port }}{{ end }}') : ""}
      ${template("local/key", '{{ key "all/key" }}', 'change_mode = "noop"')}
    }
    task "main" {
      driver = "exec"
      ${shell(main.join("; "))}
      shutdown_delay = "200ms"
      volume_mount {
        volume      = "notes"
        destination = "/notes"
      }
      volume_mount {
        volume      = "data"
        destination = "/data"
      }
      vault {}
      secret "variable" {
        provider = "nomad"
        path     = "nomad/jobs/password"
      }
      secret "vault" {
        provider = "vault"
        path     = "secret/data/app/marked"
      }
      env {
        PASSWORDS = "\${secret.variable.value} \${secret.vault.password}"
      }
      artifact {
        source      = "file://${artifacts}/plain"
        destination = "local"
      }
      artifact {
        source      = "file://${artifacts}/secret"
        destination = "secrets"
      }
      ${template("secrets/env", `DOMAIN=${variable("domain")}`, "env = true")}
      ${template("secrets/passwords", '{{ env "PASSWORDS" }}')}
      ${template("secrets/lease", '{{ (secret "pki/issue/web" "common_name=a.test" "ttl=10h").Data.serial_number }}')}
      ${template("secrets/key", '{{ (pkiCert "pki/issue/web" "common_name=b.test" "ttl=10h").Key }}')}
      ${template("local/backend", `${variable("backend")}\n`, 'change_mode = "signal"\nchange_signal = "SIGHUP"')}
      artifact {
        source      = "file://${artifacts}/source"
        destination = "local"
      }
      template {
        source      = "local/source"
        destination = "local/from-source"
        change_mode = "noop"
      }
      ${template("local/once", variable("backend"), "once = true")}
      ${template("local/edited", "rendered\n")}
      service {
        name     = "main"
        provider = "nomad"
        port     = "http"
        tags     = ["host=\${DOMAIN}"]
        ${containerCheck ? CONTAINER_CHECK : ""}
      }
      pre_stop { command = "/bin/true" }
    }
    task "after" {
      driver = "raw_exec"
      lifecycle { hook = "poststop" }
      ${shell(`echo after >>${notes}/starts`)}
    }
  }
}`;
}
