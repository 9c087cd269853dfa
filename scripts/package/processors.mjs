// The processors for which there are packages, and what the building machine needs for each.
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";

/** Debian's and GNU's names, by Node's name. */
export const PROCESSORS = {
  x64: { debian: "amd64", triplet: "x86_64-linux-gnu" },
  arm64: { debian: "arm64", triplet: "aarch64-linux-gnu" },
};

/** `strip` and libatomic for a processor, each with the Debian package that has it. */
export function toolchainOf(arch) {
  const { debian, triplet } = PROCESSORS[arch];
  if (arch === process.arch)
    return {
      strip: { path: "strip", from: "binutils" },
      libatomic: { path: `/usr/lib/${triplet}/libatomic.so.1`, from: "libatomic1" },
    };
  return {
    strip: { path: `${triplet}-strip`, from: `binutils-${triplet.replace("_", "-")}` },
    libatomic: { path: `/usr/${triplet}/lib/libatomic.so.1`, from: `libatomic1-${debian}-cross` },
  };
}

export const copyrightOf = ({ from }) => ({ path: `/usr/share/doc/${from}/copyright`, from });

/** Says what this machine lacks to build the packages for these processors. Undefined if it has everything. */
export function missingTools(arches) {
  const toolchains = arches.map(toolchainOf);
  const programs = [
    { path: "dpkg-deb", from: "dpkg" },
    ...["tar", "gzip", "patchelf"].map((name) => ({ path: name, from: name })),
    ...toolchains.map(({ strip }) => strip),
  ];
  const files = toolchains.flatMap(({ libatomic }) => [libatomic, copyrightOf(libatomic)]);
  const missing = [
    ...programs.filter(({ path }) => spawnSync(path, ["--version"]).error !== undefined),
    ...files.filter(({ path }) => !existsSync(path)),
  ];
  if (missing.length === 0) return oldGo();
  const packages = [...new Set(missing.map(({ from }) => from))];
  return `Not found: ${missing.map(({ path }) => path).join(", ")}. On Debian: apt-get install ${packages.join(" ")}`;
}

function oldGo() {
  const [, minor] = /go1\.(\d+)/.exec(spawnSync("go", ["version"], { encoding: "utf8" }).stdout ?? "") ?? [];
  if (Number(minor) >= 27) return undefined;
  return "The build of restic needs Go 1.27 or newer, which https://go.dev/dl has";
}
