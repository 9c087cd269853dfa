// The files of the Debian package: the program, its service and configuration, and the maintainer scripts.
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";

import { root } from "../prepare.mjs";
import { NOTICES } from "./notices.mjs";
import { PROCESSORS } from "./processors.mjs";
import { run } from "./program.mjs";

const manifest = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
const files = join(root, "scripts/package");

/** Lays out the package in `directory`, for `dpkg-deb --build`. `tree` is the program, with `bin/steppe`. */
export function assembleDebian(tree, directory, version = manifest.version, arch = process.arch) {
  const install = (from, to) => {
    mkdirSync(dirname(join(directory, to)), { recursive: true });
    cpSync(from, join(directory, to), { recursive: true });
  };
  install(tree, "usr/lib/steppe");
  install(join(root, "LICENSE"), "usr/share/doc/steppe/copyright");
  symlinkSync(`../../../lib/steppe/${NOTICES}`, join(directory, "usr/share/doc/steppe", NOTICES));
  for (const unit of ["steppe.service", "steppe-shutdown.service"])
    install(join(files, unit), `lib/systemd/system/${unit}`);
  install(join(files, "podman-scope.conf"), "lib/systemd/system/libpod-.scope.d/steppe.conf");
  install(join(files, "docker-retry.conf"), "lib/systemd/system/docker.service.d/steppe.conf");
  install(join(files, "steppe.hcl"), "etc/steppe.d/steppe.hcl");
  install(join(files, "steppe.env"), "etc/default/steppe");
  for (const script of ["postinst", "prerm", "postrm"]) install(join(files, script), `DEBIAN/${script}`);
  mkdirSync(join(directory, "usr/bin"));
  symlinkSync("../lib/steppe/bin/steppe", join(directory, "usr/bin/steppe"));
  writeFileSync(join(directory, "DEBIAN/conffiles"), "/etc/steppe.d/steppe.hcl\n/etc/default/steppe\n");
  const [sizeKiB] = run("du", "-sk", "--exclude=DEBIAN", directory).toString().split("\t");
  const control = {
    Package: "steppe",
    Version: version,
    Architecture: PROCESSORS[arch].debian,
    Maintainer: "The Steppe maintainers",
    "Installed-Size": sizeKiB,
    Depends: "libc6, libstdc++6, util-linux, passwd",
    Recommends: "ca-certificates, conntrack, containernetworking-plugins, iproute2, iptables",
    Suggests: "docker.io | docker-ce | podman, wireguard-tools",
    Section: "admin",
    Priority: "optional",
    Description: `${manifest.description}\n It runs jobs on a fleet of machines, and brings its own Node.`,
  };
  writeFileSync(
    join(directory, "DEBIAN/control"),
    Object.entries(control)
      .map(([name, value]) => `${name}: ${value}\n`)
      .join(""),
  );
}
