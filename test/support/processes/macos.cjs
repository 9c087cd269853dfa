// Preloaded by the tests, so that Node looks like that of a Mac: another platform, no /proc and /sys, no abstract
// sockets, and none of Linux's own programs. The kernel and the native modules are still those of Linux.
const childProcess = require("node:child_process");
const fs = require("node:fs");
const { syncBuiltinESMExports } = require("node:module");
const net = require("node:net");
const os = require("node:os");

const LINUX_FILE = /^\/(proc|sys|run|boot|dev\/shm|etc\/os-release)(\/|$)/;
const LINUX_PROGRAM =
  /(^|bin\/)(bridge|conntrack|fallocate|flock|getent|ip|ip6?tables[\w-]*|nsenter|prlimit|setpriv|setsid|systemctl|systemd-\w+|unshare)$/;
const hidden = (path) =>
  typeof path === "string" && (LINUX_FILE.test(path) || LINUX_PROGRAM.test(path)) ? `/absent/${path}` : path;

function changeFirstArgument(object, name, change) {
  if (typeof object[name] !== "function") return;
  object[name] = new Proxy(object[name], {
    apply: (original, self, [first, ...rest]) => original.call(self, change(first), ...rest),
  });
}

// The loaders of native modules read this variable first.
process.env.npm_config_platform = "linux";
Object.defineProperty(process, "platform", { value: "darwin" });
Object.assign(os, { platform: () => "darwin", type: () => "Darwin" });

for (const name of "access exists lstat mkdir open opendir readdir readFile readlink realpath stat statfs writeFile".split(
  " ",
))
  for (const object of [fs, fs.promises])
    for (const suffix of ["", "Sync"]) changeFirstArgument(object, name + suffix, hidden);
for (const name of ["spawnSync", "execFileSync"]) changeFirstArgument(childProcess, name, hidden);
changeFirstArgument(childProcess.ChildProcess.prototype, "spawn", (options) => ({
  ...options,
  file: hidden(options.file),
}));
changeFirstArgument(net.Server.prototype, "listen", (to) => ((to?.path ?? to)?.[0] === "\0" ? "/absent/socket" : to));
syncBuiltinESMExports();
