/** Docker's own set (docs.docker.com, "Runtime privilege and Linux capabilities") but for `net_raw`, which Nomad's `allow_caps` begins with. */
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
