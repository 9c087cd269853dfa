/**
 * Docker's default capabilities (docs.docker.com, "Runtime privilege and Linux capabilities") without `net_raw`. This
 * is the default of Nomad's `allow_caps`.
 */
export const DEFAULT_CAPABILITIES = [
  "audit_write",
  "chown",
  "dac_override",
  "fowner",
  "fsetid",
  "kill",
  "mknod",
  "net_bind_service",
  "setfcap",
  "setgid",
  "setpcap",
  "setuid",
  "sys_chroot",
];
