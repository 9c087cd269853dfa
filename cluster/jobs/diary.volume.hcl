type         = "csi"
id           = "diary"
name         = "diary"
plugin_id    = "mock"
capacity_min = "1GiB"

capability {
  access_mode     = "single-node-writer"
  attachment_mode = "file-system"
}
