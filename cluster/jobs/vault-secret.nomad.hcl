job "vault-secret" {
  type = "batch"

  meta {
    about = "Reads a password from Vault, or from a variable in a cluster without Vault, and prints its length"
  }

  group "app" {
    task "app" {
      driver = "raw_exec"

      vault {}

      config {
        command = "/bin/sh"
        args    = ["-c", "printf %s \"$PASSWORD\" | wc -c"]
      }

      template {
        destination = "secrets/app.env"
        env         = true
        data        = "PASSWORD={{ with secret \"secret/data/default/vault-secret\" }}{{ .Data.data.password | toJSON }}{{ end }}"
      }

      resources {
        cpu    = 50
        memory = 32
      }
    }
  }
}
