job "mesh" {
  meta {
    about = "A front end that calls a counter through the service mesh. It needs bridge networks"
  }

  group "counter" {
    shutdown_delay = "1s"

    network {
      mode = "bridge"
    }

    service {
      name = "counter"
      port = "9001"

      connect {
        sidecar_service {}
      }

      check {
        type     = "http"
        path     = "/health"
        expose   = true
        interval = "2s"
        timeout  = "2s"
      }
    }

    task "server" {
      driver = "raw_exec"

      config {
        command = "node"
        args    = ["-e", "let n=0;http.createServer((q,r)=>r.end(q.url=='/health'?'ok':'visit '+ ++n)).listen(9001,'127.0.0.1')"]
      }

      resources {
        cpu    = 20
        memory = 64
      }
    }
  }

  group "front" {
    shutdown_delay = "1s"

    network {
      mode = "bridge"

      port "http" {
        to = 8080
      }
    }

    service {
      name = "front"
      port = "http"

      connect {
        sidecar_service {
          proxy {
            upstreams {
              destination_name = "counter"
              local_bind_port  = 9001
            }
          }
        }
      }
    }

    task "server" {
      driver = "raw_exec"

      config {
        command = "node"
        args    = ["-e", "http.createServer((q,r)=>http.get(process.env.COUNTER,{agent:false},a=>a.pipe(r)).on('error',()=>r.writeHead(502).end('no counter'))).listen(8080)"]
      }

      env {
        COUNTER = "http://${NOMAD_UPSTREAM_ADDR_counter}"
      }

      resources {
        cpu    = 20
        memory = 64
      }
    }
  }
}
