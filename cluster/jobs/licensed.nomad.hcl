job "licensed" {
  datacenters = ["*"]

  meta {
    about = "A service that needs a range of ports, and a node whose configuration has a resource named licence"
  }

  group "media" {
    network {
      port "rtp" {
        count = 20
      }
    }

    task "media" {
      driver = "raw_exec"

      config {
        command = "/bin/sh"
        args    = ["-c", "echo $NOMAD_PORT_COUNT_rtp ports from $NOMAD_PORT_rtp; exec sleep 86400"]
      }

      resources {
        cpu    = 20
        memory = 32

        resource "licence" {
          count = 1
        }
      }
    }
  }
}
