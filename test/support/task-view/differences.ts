// The differences between Steppe and Nomad that are meant. "What a task sees" in docs/reference/compatibility.md has a
// row for each topic, with the reason.

/** One value that the probe has printed on both programs. A missing value is `-`. */
export interface Cell {
  readonly driver: string;
  readonly setting: string;
  readonly name: string;
  readonly nomad: string;
  readonly steppe: string;
}

/** Patterns for `DRIVER SETTING`, for the cell's name, and for Steppe's value. Each has to match as a whole. */
type Rule = readonly [where: string, name: string, steppe: string | ((cell: Cell) => boolean)];

const CHROOT = "(exec|java) .*";
const OF_A_USER = `${CHROOT}|raw_exec user`;
const withoutOwnerAndMode = (file: string): string => file.replace(/ \d+:\d+ \d+$/, "");
const isInSamePlace = ({ nomad, steppe }: Cell): boolean => withoutOwnerAndMode(nomad) === withoutOwnerAndMode(steppe);

export const DIFFERENCES: Readonly<Record<string, readonly Rule[]>> = {
  "Networks that Nomad fails to set up": [
    [".* none|(raw_exec|exec|java) bridge-named", "start", "works"],
    ["(raw_exec|exec|java) cni", "network.interfaces", "lo up;eth0 up"],
  ],
  "Owners of directories": [
    [".*", "directory.(ALLOC_DIR(/\\w+)?|TASK_DIR|SECRETS_DIR)", "0:0 777"],
    ["raw_exec .*", "directory.SECRETS_DIR", "0:0 700"],
    [OF_A_USER, "directory.SECRETS_DIR", "65534:65534 700"],
    [OF_A_USER, "directory.TASK_DIR", "65534:65534 755"],
  ],
  "Owners and modes of files": [
    [".*", "file.placed-artifact-.*", (cell) => isInSamePlace(cell) && cell.steppe.endsWith(" 755")],
    [OF_A_USER, "file.placed-template-.*", (cell) => isInSamePlace(cell) && cell.steppe.endsWith("65534:65534 644")],
  ],
  "A destination that begins with `/alloc`": [
    ["(docker|podman) .*", "file.placed-\\w+-absolute-alloc", "/alloc/tmp .*"],
    ["raw_exec .*", "file.placed-template-absolute-alloc", "ALLOC_ROOT/alloc/tmp .*"],
  ],
  "Further variables": [
    [".*", "env.(with_dash|from_template|_9_odd_name|NOMAD_(HOST_(IP|ADDR)|ALLOC_[A-Z]+)_my_http)", isOnlyOnSteppe],
    [CHROOT, "env.PWD", "/"],
  ],
  "Variables about cgroups": [
    [".*", "env.NOMAD_(PARENT_CGROUP|CPU_CORES)", ({ nomad }) => /^( ?|nomad.slice)$/.test(nomad)],
  ],
  "The agent's environment": [
    [CHROOT, "env.(TMPDIR|CHECKPOINT_DISABLE)", "-"],
    [CHROOT, "env.PATH", "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"],
  ],
  "Reserved cores": [
    [".* user", "env.NOMAD_CPU_LIMIT|cgroup.cpu/cpu.shares", "\\d+"],
    ["raw_exec user", "user.Cpus_allowed_list", "0-\\d+"],
  ],
  Privileges: [
    [CHROOT, "user.Cap(Amb|Eff)", "0+"],
    [CHROOT, "user.CapBnd", "0+200405e0"],
    [CHROOT, "user.NoNewPrivs", "1"],
    [OF_A_USER, "user.(gid|groups)", "65534"],
  ],
  "The first process": [["exec .*", "user.is PID 1", "no"]],
  "Cgroup files": [
    [CHROOT, "cgroup.*|mount./sys/fs/cgroup.*", isOnlyOnSteppe],
    ["java .*", "java.heap fits its memory", "true"],
  ],
  Mounts: [
    [CHROOT, "mount./(etc(/resolv.conf)?|bin|lib(64)?|usr/lib/jvm)", "ro"],
    [CHROOT, "mount./dev/(null|zero|full|u?random|tty)", "rw"],
    [CHROOT, "mount./(private|sys/firmware)", "-"],
    ["(docker|podman) host-dns", "mount./etc/resolv.conf", "rw"],
  ],
  "Podman's own defaults": [
    ["podman .*", "env.(TERM|container)|mount./(run/.containerenv|sys/dev/block)", isOnlyOnSteppe],
    ["podman .*", "limit.(open files|processes)|cgroup.(pids/)?pids.max|cgroup.memory/memory.swappiness", "[\\d ]+"],
    // These containers are in a network of the engine, which writes their /etc/hosts.
    ["podman (host|host-dns|user|engine-.*)", "hosts.(?!(db|six).example$|own$|CONTAINER_ID$).*", ".*"],
  ],
};

function isOnlyOnSteppe({ nomad }: Cell): boolean {
  return nomad === "-";
}

const matches = (pattern: string, text: string): boolean => new RegExp(`^(${pattern})$`).test(text);

/** The topic that explains a cell whose values differ. */
export function topicOf(cell: Cell): string | undefined {
  const explains = ([where, name, steppe]: Rule): boolean =>
    matches(where, `${cell.driver} ${cell.setting}`) &&
    matches(name, cell.name) &&
    (typeof steppe === "string" ? matches(steppe, cell.steppe) : steppe(cell));
  return Object.keys(DIFFERENCES).find((topic) => DIFFERENCES[topic]?.some(explains));
}
