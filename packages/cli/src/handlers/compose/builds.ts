// Builds a project's images with the user's Docker, and stores them on the servers.
import { randomUUID } from "node:crypto";

import { type Build, buildsOf, type BuiltImage, isBuilt, jobsOf, sharedNameOf, wholeOf } from "@steppe/compose";
import { must } from "@steppe/shared";
import { imageReference } from "@steppe/structs";

import { errors } from "../../errors.js";
import { nowText } from "../../formatting.js";
import type { Invocation } from "../../invocation.js";
import { readArchive } from "../images/archive.js";
import { runDocker, saveImage } from "../images/docker.js";
import { checkedName, pushImage, readImageList, requireArchitecture } from "../images/push.js";
import type { Project } from "./project.js";

interface BuildOptions {
  readonly pushes: boolean;
  /** The one service whose image is built. */
  readonly only?: string;
  readonly signal?: AbortSignal;
}

/** Sets `project.built`. A plan builds too, because only the image shows whether the code has changed. */
export async function buildImages(project: Project, options: BuildOptions): Promise<void> {
  const { invocation } = project;
  const builds = await chooseBuilds(project, options.only);
  if (builds.length === 0) return;
  const { Architectures } = await readImageList(invocation);
  const planned = builds.map((build) => ({
    build,
    Name: checkedName(build.image),
    platform: platformOf(build, Architectures),
  }));
  const built = new Map<string, BuiltImage>();
  // Services with the same `build` run the same image, also without Docker's cache.
  const groups = Map.groupBy(planned, ({ build, platform }) =>
    JSON.stringify([build.args, build.input, build.environment, platform]),
  );
  for (const group of groups.values()) {
    const { build: first, platform } = must(group[0], "a group is not empty");
    const args = [...group.map(({ build }) => `--tag=${build.image}`), ...first.args];
    const Digest = await buildOne(invocation, { ...first, args }, platform, options);
    for (const { build, Name } of group)
      built.set(build.service, { reference: imageReference({ Name, Digest }), platform });
  }
  project.built = built;
}

async function chooseBuilds(project: Project, only: string | undefined): Promise<Build[]> {
  const { invocation, model } = project;
  const names = only === undefined ? project.selected : [only];
  const services = Object.entries(model.services).filter(
    ([name, { build }]) =>
      build && (names ?? [name]).some((each) => sharedNameOf(model, name) === sharedNameOf(model, each)),
  );
  if (services.length === 0) return [];
  const translation = project.translate();
  const jobs = await Promise.all(
    jobsOf(wholeOf(translation)).map(({ job }) => invocation.api.find("getJob", { id: job.ID })),
  );
  const tasks = jobs.flatMap((job) => job?.TaskGroups ?? []).flatMap(({ Tasks }) => Tasks);
  const running = tasks.map(({ Config }) => String(Config?.["image"]));
  const flag = invocation.flags.optionalSwitch("build");
  const chosen: string[] = [];
  for (const [name, service] of services) {
    if (isBuilt(service, running, flag)) chosen.push(name);
    else if (flag === undefined)
      invocation.note(`Warning: ${name}: the nodes pull ${service.image}. To build it here instead, add -build.`);
  }
  return buildsOf(model, chosen);
}

const architectureOf = (platform: string): string =>
  platform.replace("x86_64", "amd64").replace("aarch64", "arm64").split("/")[1] ?? "";

function platformOf({ service, platforms }: Build, architectures: readonly string[]): string {
  const refusal = (reason: string): Error => errors.invalid({ reason: `${service}: ${reason}` });
  if (architectures.length === 0)
    throw refusal("no node can run a built image. That needs a node with Docker whose agent is upgraded");
  const named = platforms.filter(architectureOf);
  const all = named.length > 0 ? named : architectures.map((architecture) => `linux/${architecture}`);
  const [first, second] = all.filter((platform) => architectures.includes(architectureOf(platform)));
  if (first !== undefined && (second === undefined || named.length > 0)) return first;
  const have = architectures.join(" and ");
  throw refusal(`the nodes have ${have}. Say for which to build it, such as \`platform: linux/${architectures[0]}\``);
}

/** Resolves with the image's digest. */
async function buildOne(
  invocation: Invocation,
  build: Build,
  platform: string,
  { pushes, signal }: BuildOptions,
): Promise<string> {
  const { service, image: name } = build;
  // Another build on the same Docker may move the usual name to its own image at any time.
  const own = `steppe-build:${randomUUID()}`;
  const pulls = invocation.flags.switch("pull") ? ["--pull"] : [];
  invocation.note(`    ${nowText()}: ${service}: building ${name} for ${platform}`);
  const args = ["build", `--platform=${platform}`, `--tag=${own}`, ...pulls, ...build.args];
  await runDocker(`build ${service}`, args, { ...build, signal });
  const untag = (): Promise<void> =>
    runDocker(`remove the tag ${own}`, ["rmi", "--no-prune", own], { output: "ignore" });
  // Docker has printed why a tag stays, and that is no reason to fail a release.
  const file = await saveImage(own, signal).finally(() => untag().catch(() => undefined));
  try {
    const image = await readArchive(file, name);
    requireArchitecture(name, image, [architectureOf(platform)]);
    const summary = pushes && (await pushImage(invocation, checkedName(name), image, signal));
    if (summary) invocation.note(`    ${nowText()}: ${service}: ${summary}`);
    return image.digest;
  } finally {
    await file.close();
  }
}
