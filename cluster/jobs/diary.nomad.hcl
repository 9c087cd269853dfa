job "diary" {
  datacenters = ["*"]

  meta {
    about = "A service that keeps its files on the CSI volume of diary.volume.hcl, on whichever node it runs"
  }

  group "diary" {
    volume "pages" {
      type            = "csi"
      source          = "diary"
      access_mode     = "single-node-writer"
      attachment_mode = "file-system"
    }

    task "diary" {
      driver = "exec"

      config {
        command = "/bin/sh"
        args    = ["-c", "echo started on ${node.unique.name} >>/pages/starts; cat /pages/starts; exec sleep 86400"]
      }

      volume_mount {
        volume      = "pages"
        destination = "/pages"
      }

      resources {
        cpu    = 20
        memory = 32
      }
    }
  }
}
