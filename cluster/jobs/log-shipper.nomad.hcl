job "log-shipper" {
  type        = "system"
  datacenters = ["*"]

  meta {
    about = "One on every node"
  }

  group "ship" {
    ephemeral_disk {
      size = 10
    }

    task "tail" {
      driver = "raw_exec"

      config {
        command = "/bin/sh"
        args    = ["-c", "while true; do sleep 5 & wait; done"]
      }

      resources {
        cpu    = 20
        memory = 16
      }

      logs {
        max_files     = 1
        max_file_size = 1
      }
    }
  }
}
