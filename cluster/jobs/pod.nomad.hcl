job "pod" {
  meta {
    about = "Two containers of Podman in one network: a web server, and a task that reaches it on localhost"
  }

  group "pod" {
    network {
      port "http" {
        to = 8080
      }
    }

    task "web" {
      driver = "podman"

      config {
        image   = "docker.io/library/busybox:1.37"
        command = "httpd"
        args    = ["-f", "-p", "8080", "-h", "/local"]
        ports   = ["http"]
        init    = true
      }

      template {
        data        = "hello from a pod\n"
        destination = "local/index.html"
      }

      resources {
        cpu    = 50
        memory = 32
      }
    }

    task "visitor" {
      driver = "podman"

      lifecycle {
        hook    = "poststart"
        sidecar = true
      }

      config {
        image        = "docker.io/library/busybox:1.37"
        command      = "sh"
        args         = ["-c", "while :; do wget -q -O - http://127.0.0.1:8080/; sleep 2; done"]
        network_mode = "task:web"
        init         = true
      }

      resources {
        cpu    = 50
        memory = 32
      }
    }
  }
}
