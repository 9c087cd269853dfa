job "always-up" {
  datacenters = ["*"]

  meta {
    about = "A service that stays up through drains, rebalances and changes of its settings"
  }

  group "app" {
    count = 2

    migrate {
      start_first = true
    }

    task "app" {
      driver = "raw_exec"

      config {
        command = "/bin/sh"
        args    = ["-c", "echo $GREETING; exec sleep 86400"]
      }

      template {
        data        = "{{ with nomadVar \"nomad/jobs/always-up\" }}GREETING={{ .greeting | toJSON }}{{ end }}"
        destination = "secrets/env"
        env         = true
        change_mode = "rolling"
      }

      pre_stop {
        command = "/bin/sh"
        args    = ["-c", "echo handed over >>$NOMAD_ALLOC_DIR/data/log"]
        timeout = "10s"
      }

      resources {
        cpu    = 20
        memory = 32
      }
    }
  }
}
