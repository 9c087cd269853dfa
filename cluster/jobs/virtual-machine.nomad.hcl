job "virtual-machine" {
  meta {
    about = "A small Linux in QEMU, with its SSH port on a port of the node"
  }

  group "machine" {
    network {
      port "ssh" {
        to = 22
      }
    }

    task "guest" {
      driver       = "qemu"
      kill_timeout = "30s"

      artifact {
        source      = "https://download.cirros-cloud.net/0.6.2/cirros-0.6.2-x86_64-disk.img"
        destination = "local/disk.img"
        mode        = "file"
      }

      config {
        image_path        = "local/disk.img"
        drive_interface   = "virtio"
        ports             = ["ssh"]
        graceful_shutdown = true
      }

      resources {
        cpu    = 500
        memory = 384
      }
    }
  }
}
