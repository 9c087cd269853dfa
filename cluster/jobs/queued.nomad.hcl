job "queued" {
  type        = "batch"
  datacenters = ["*"]

  meta {
    about = "Work on demand, of which two run at once while the others wait in order"
  }

  parameterized {
    max_running = 2
  }

  group "work" {
    task "work" {
      driver = "raw_exec"

      config {
        command = "/bin/sleep"
        args    = ["1"]
      }

      resources {
        cpu    = 20
        memory = 32
      }
    }
  }
}
