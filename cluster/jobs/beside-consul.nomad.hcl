job "beside-consul" {
  datacenters = ["*"]

  meta {
    about = "A service for an existing Consul: it is registered and checked there, and its page shows a key and the addresses of another service"
  }

  group "web" {
    update {
      min_healthy_time = "1s"
    }

    network {
      port "http" {}
    }

    service {
      name = "beside-consul"
      port = "http"

      check {
        type     = "http"
        path     = "/"
        interval = "2s"
        timeout  = "2s"
      }
    }

    task "web" {
      driver = "raw_exec"

      config {
        command = "node"
        args    = ["-e", "http.createServer((_, response) => response.end(fs.readFileSync('local/page'))).listen(process.env.NOMAD_PORT_http, process.env.NOMAD_IP_http)"]
      }

      template {
        destination = "local/page"
        change_mode = "noop"
        data        = "color={{ key \"app/color\" }} db={{ range service \"olddb\" }}{{ .Address }}:{{ .Port }} {{ end }}"
      }

      resources {
        cpu    = 50
        memory = 128
      }
    }
  }
}
