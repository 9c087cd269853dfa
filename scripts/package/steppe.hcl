# This machine alone: a server, and a node that runs jobs. `steppe agent -help` lists the flags, and the manual every setting.
# The agent reads all files of this directory. Restart it after a change: systemctl restart steppe. Tasks keep running.

data_dir = "/var/lib/steppe"

# Only programs on this machine reach the API. For a cluster write the machine's own address here.
bind_addr = "127.0.0.1"

server {
  enabled = true

  # For three servers: 3 here, and the same list of all three on each of them. Set both before the first start:
  # with 1 this server founds a cluster of its own, and cannot join another until you empty data_dir.
  bootstrap_expect = 1
  # server_join {
  #   retry_join = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]
  # }
}

client {
  enabled = true

  # For a node without a server of its own: where the servers are.
  # servers = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]
}

# Tasks without isolation, as the user who runs the agent. Whoever may submit jobs is then root on this machine.
# plugin "raw_exec" {
#   config {
#     enabled = true
#   }
# }

# Tokens for everybody who uses the API. Afterwards: steppe acl bootstrap
# acl {
#   enabled = true
# }
