import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import {
  createReadStream,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import * as http from "node:http";
import type { AddressInfo } from "node:net";
import * as path from "node:path";
import { buffer } from "node:stream/consumers";

import { afterAll, beforeAll, describe, expect, test } from "@jest/globals";
import type { Artifact } from "@steppe/structs";

import { readXz } from "../../linux/src/decompression.js";
import { fetchFromGcs } from "../src/hooks/artifacts/buckets.js";
import { fetchArtifact } from "../src/hooks/artifacts/fetch-artifact.js";
import { findChecksum } from "../src/hooks/artifacts/checksum.js";
import { type Download, downloadText } from "../src/hooks/artifacts/download.js";
import { artifactSettings } from "../src/hooks/artifacts/settings.js";
import { readSource, type Source } from "../src/hooks/artifacts/source.js";
import { removeTemporaryDirectories, temporaryDirectory } from "./fixtures.js";
import { layoutOf } from "./task-layout.js";

let server: http.Server;
let base: string;
let served: string;
let task: string;
/** An archive with b.txt in it: not every machine has the program. */
const ZSTD_TAR =
  "KLUv/QRoPQIA8oIKEbDrAJQJr2XV0EpifuRIJkAKPigZsrxKMSMyss3ZR4uRD/etd6be+xaUCyCwmQf2hbfnKYwBYP+faY8O4IBBA2ynAAdHwIPP";
/** Directories that the node offers. */
let allowed: string[] = [];

beforeAll(async () => {
  served = await temporaryDirectory();
  server = http.createServer((request, response) => {
    const url = new URL(request.url ?? "/", "http://x");
    if (url.pathname === "/moved") return response.writeHead(302, { Location: "/a.txt" }).end();
    if (url.pathname === "/bucket/private") {
      const signed = /^AWS4-HMAC-SHA256 Credential=id\/\d{8}\/eu-west-1\/s3\//.test(
        request.headers.authorization ?? "",
      );
      return signed ? response.end("of the bucket") : response.writeHead(403).end();
    }
    const listed = listing(url);
    if (listed !== undefined) return response.end(listed);
    if (url.pathname === "/folders/app/main" && url.searchParams.get("versionId") === "v7") return response.end("old");
    if (url.pathname === "/private" && request.headers["x-key"] !== "open") return response.writeHead(403).end();
    const file = path.join(served, url.pathname);
    if (existsSync(file) && statSync(file).isDirectory()) return response.writeHead(404).end();
    if (url.pathname === "/private") return response.end("inside");
    return existsSync(file) ? response.end(readFileSync(file)) : response.writeHead(404).end();
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  base = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  writeFileSync(path.join(served, "a.txt"), "hello");
  mkdirSync(path.join(served, "d"));
  writeFileSync(path.join(served, "d/b.txt"), "packed");
  execFileSync("tar", ["-C", path.join(served, "d"), "-czf", path.join(served, "good.tar.gz"), "b.txt"]);
  symlinkSync("../../..", path.join(served, "d/up"));
  execFileSync("tar", ["-C", path.join(served, "d"), "-czf", path.join(served, "link.tgz"), "up"]);
  execFileSync("tar", [
    "-C",
    served,
    "--transform",
    "s,a.txt,../out.txt,",
    "-Pcf",
    path.join(served, "out.tar"),
    "a.txt",
  ]);
});
afterAll(async () => {
  server.close();
  await removeTemporaryDirectories();
});

/** A bucket that answers with one object a page (docs.aws.amazon.com/AmazonS3/latest/API, "ListObjectsV2"). */
function listing({ pathname, searchParams }: URL): string | undefined {
  if (pathname !== "/folders" || searchParams.get("list-type") !== "2") return undefined;
  const keys = ["app/", "app/bin/run", "app/main", "apple"].filter((key) =>
    key.startsWith(searchParams.get("prefix") ?? ""),
  );
  const at = Number(searchParams.get("continuation-token") ?? 0);
  const next = at + 1 < keys.length ? `<NextContinuationToken>${at + 1}</NextContinuationToken>` : "";
  return `<ListBucketResult><Contents><Key>${keys[at] ?? ""}</Key></Contents>${next}</ListBucketResult>`;
}

async function fetched(source: string, more: Partial<Artifact> = {}): Promise<(file: string) => string> {
  task = await temporaryDirectory();
  const artifact = {
    GetterSource: source,
    GetterOptions: null,
    GetterHeaders: null,
    GetterMode: "any",
    RelativeDest: "local/",
  };
  const settings = artifactSettings({ artifact: { allowed_directories: allowed } });
  await fetchArtifact(
    { ...artifact, GetterInsecure: false, Chown: false, ...more } as Artifact,
    layoutOf(task),
    settings,
  );
  return (file) => readFileSync(path.join(task, file), "utf8");
}

describe("an artifact", () => {
  const sum = createHash("sha256").update("hello").digest("hex");

  test("comes by HTTP, through redirects, with headers", async () => {
    expect((await fetched(`${base}/a.txt`))("local/a.txt")).toBe("hello");
    expect((await fetched(`${base}/moved`))("local/moved")).toBe("hello");
    expect((await fetched(`${base}/private`, { GetterHeaders: { "X-Key": "open" } }))("local/private")).toBe("inside");
  });

  test("comes from the node only out of directories that the node offers", async () => {
    const file = path.join(served, "a.txt");
    symlinkSync("/etc", path.join(served, "etc"));
    for (const source of [file, `file://${file}`, `git::file://${served}`, `git::${served}`, `${served}/etc/passwd`])
      await expect(fetched(source)).rejects.toThrow("client.artifact.allowed_directories");
    allowed = [served];
    expect((await fetched(file))("local/a.txt")).toBe("hello");
    await expect(fetched(`${served}/etc/passwd`)).rejects.toThrow("client.artifact.allowed_directories");
    allowed = [];
  });

  test.each([
    ["tar.bz2", "-cjf"],
    ["tar.xz", "-cJf"],
    ["txz", "-cJf"],
    ["tbz2", "-cjf"],
    ["tar.zst", "--zstd"],
  ])("is unpacked where it is a .%s", async (kind, flag) => {
    const file = path.join(served, `pack.${kind}`);
    if (flag === "--zstd") writeFileSync(file, Buffer.from(ZSTD_TAR, "base64"));
    else execFileSync("tar", ["-C", path.join(served, "d"), flag, file, "b.txt"]);
    expect((await fetched(`${base}/pack.${kind}`))("local/b.txt")).toBe("packed");
  });

  test("is unpacked with any check that an .xz may have, as far as the machine can", async () => {
    const file = path.join(served, "checked.tar.xz");
    const pack = (check: string): void => {
      const XZ_OPT = `--check=${check}`;
      execFileSync("tar", ["-C", path.join(served, "d"), "-cJf", file, "b.txt"], { env: { ...process.env, XZ_OPT } });
    };
    pack("sha256");
    expect((await fetched(`${base}/checked.tar.xz`))("local/b.txt")).toBe("packed");
    const withoutProgram = () => buffer(readXz(createReadStream(file)));
    await expect(withoutProgram()).rejects.toThrow("install the package xz-utils");
    pack("crc64");
    expect(String(await withoutProgram())).toContain("packed");
    writeFileSync(file, readFileSync(file).subarray(0, -40));
    await expect(fetched(`${base}/checked.tar.xz`)).rejects.toThrow("Unexpected end of input");
  });

  test("is unpacked where it is one file, or as it is told to be", async () => {
    for (const program of ["gzip", "bzip2", "xz"]) execFileSync(program, ["-kf", path.join(served, "a.txt")]);
    for (const suffix of ["gz", "bz2", "xz"])
      expect((await fetched(`${base}/a.txt.${suffix}`))("local/a.txt")).toBe("hello");
    writeFileSync(path.join(served, "tarball"), readFileSync(path.join(served, "good.tar.gz")));
    expect((await fetched(`${base}/tarball?archive=tar.gz`))("local/b.txt")).toBe("packed");
    await expect(fetched(`${base}/tarball`, { GetterOptions: { archive: "rar" } })).rejects.toThrow(
      "archive rar is not known",
    );
  });

  test("may be a part of what comes", async () => {
    execFileSync("tar", ["-C", served, "-czf", path.join(served, "tree.tar.gz"), "d/b.txt"]);
    expect((await fetched(`${base}/tree.tar.gz//d`))("local/b.txt")).toBe("packed");
    expect((await fetched(`${base}/tree.tar.gz//*/b.txt`))("local/b.txt")).toBe("packed");
    await expect(fetched(`${base}/tree.tar.gz//none`)).rejects.toThrow("subdirectory none not found in the artifact");
  });

  test("is checked against a file of sums", async () => {
    const sum = createHash("sha256").update("hello").digest("hex");
    writeFileSync(path.join(served, "SUMS"), `${"0".repeat(64)}  other\n${sum} *a.txt\n`);
    const GetterOptions = { checksum: `file:${base}/SUMS` };
    expect((await fetched(`${base}/a.txt`, { GetterOptions }))("local/a.txt")).toBe("hello");
    await expect(fetched(`${base}/good.tar.gz`, { GetterOptions })).rejects.toThrow("has no entry for good.tar.gz");
    const renamed = { GetterOptions: { ...GetterOptions, filename: "b" } };
    expect((await fetched(`${base}/a.txt`, renamed))("local/b")).toBe("hello");
  });

  test("has the sum of its own directory, in a file that names several and is signed", () => {
    const [arm, intel, own] = ["a", "b", "c"].map((digit) => digit.repeat(64));
    const sums = [
      ...["-----BEGIN PGP SIGNED MESSAGE-----", "Hash: SHA256", ""],
      ...[`${arm}  win-arm64/node.exe`, `${intel}  win-x64/node.exe`, `${own} ?./node.pkg`],
      ...["-----BEGIN PGP SIGNATURE-----", "iQIzBAEBCAAdFiEE", "=abcd", "-----END PGP SIGNATURE-----"],
    ].join("\n");
    expect(findChecksum(sums, "/dist/v24/win-x64/node.exe")).toBe(intel);
    expect(findChecksum(sums, "/dist/v24/node.pkg")).toBe(own);
    expect(() => findChecksum(sums, "/dist/v24/node.tar.gz")).toThrow("has no entry for node.tar.gz");
    expect(findChecksum(`SHA256 (node.pkg) = ${own}\n`, "/node.pkg")).toBe(`SHA256:${own}`);
  });

  test("of S3 is asked for by a signed request", async () => {
    const source = `s3::${base}/bucket/private?aws_access_key_id=id&aws_access_key_secret=key&region=eu-west-1`;
    expect((await fetched(source))("local/private")).toBe("of the bucket");
  });

  test("of S3 and of Google's storage may be a folder of many pages, or an earlier version", async () => {
    mkdirSync(path.join(served, "folders/app/bin"), { recursive: true });
    writeFileSync(path.join(served, "folders/app/main"), "new");
    writeFileSync(path.join(served, "folders/app/bin/run"), "run");
    for (const source of [`s3::${base}/folders/app`, `gcs::${base}/storage/v1/folders/app`]) {
      const read = await fetched(source);
      expect([read("local/main"), read("local/bin/run")]).toEqual(["new", "run"]);
    }
    expect((await fetched(`s3::${base}/folders/app/main?version=v7`))("local/main")).toBe("old");
    await expect(fetched(`s3::${base}/folders/app/main?aws_profile=ops`)).rejects.toThrow("aws_profile names a file");
  });

  test("is reached by the proxy that the environment names", async () => {
    process.env["HTTP_PROXY"] = base;
    try {
      expect((await fetched("http://artifacts.example/a.txt"))("local/a.txt")).toBe("hello");
    } finally {
      delete process.env["HTTP_PROXY"];
    }
  });

  test("may be given a name, and is unpacked where it is an archive", async () => {
    const named = { GetterMode: "file", RelativeDest: "local/bin/tool" };
    expect((await fetched(`${base}/a.txt`, named))("local/bin/tool")).toBe("hello");
    expect((await fetched(`${base}/good.tar.gz`))("local/b.txt")).toBe("packed");
    await fetched(`${base}/good.tar.gz`, { GetterOptions: { archive: "false" } });
    expect(existsSync(path.join(task, "local/good.tar.gz"))).toBe(true);
  });

  test("is checked", async () => {
    expect((await fetched(`${base}/a.txt?checksum=sha256:${sum}`))("local/a.txt")).toBe("hello");
    const wrong = fetched(`${base}/a.txt`, { GetterOptions: { checksum: `sha256:${"0".repeat(64)}` } });
    await expect(wrong).rejects.toThrow("checksums did not match");
    expect(existsSync(path.join(task, "local/a.txt"))).toBe(false);
  });

  test("that is not there may be tried again", async () => {
    await expect(fetched(`${base}/none?token=s3cret`)).rejects.toMatchObject({
      recoverable: true,
      message: `failed to download artifact ${base}/none: the server answers 404`,
    });
  });

  test("never leads out of the task's directory", async () => {
    await expect(fetched(`${base}/a.txt`, { RelativeDest: "../up" })).rejects.toThrow("escapes");
    await expect(fetched(`${base}/link.tgz`)).rejects.toThrow("escapes");
    await expect(fetched(`${base}/out.tar`)).rejects.toThrow("escapes");
    // An earlier artifact, or an earlier allocation on a disk that is handed over, may have left links.
    const [outside, own] = [await temporaryDirectory(), await temporaryDirectory()];
    mkdirSync(path.join(own, "local"));
    symlinkSync(outside, path.join(own, "local/out"));
    const artifact = { GetterSource: `${base}/a.txt`, GetterOptions: null, GetterHeaders: null } as Artifact;
    for (const [RelativeDest, GetterMode] of Object.entries({ "local/out": "any", "local/out/x": "file" }))
      await expect(fetchArtifact({ ...artifact, RelativeDest, GetterMode }, layoutOf(own))).rejects.toThrow("escapes");
    expect(readdirSync(outside)).toEqual([]);
  });

  test("can go to the shared directory, but not through a link that another task has left there", async () => {
    const [outside, root] = [await temporaryDirectory(), await temporaryDirectory()];
    const layout = layoutOf(path.join(root, "task"));
    const { shared } = layout.directories;
    mkdirSync(shared);
    symlinkSync(outside, path.join(shared, "out"));
    const fetchTo = (RelativeDest: string) =>
      fetchArtifact({ GetterSource: `${base}/a.txt`, GetterMode: "any", RelativeDest } as Artifact, layout);
    await fetchTo(`${shared}/data`);
    await fetchTo("../alloc/more/deep");
    for (const directory of ["data", "more/deep"]) expect(readdirSync(path.join(shared, directory))).toEqual(["a.txt"]);
    for (const destination of ["../alloc/out", "../alloc/out/x", "../alloc/../other"])
      await expect(fetchTo(destination)).rejects.toThrow("escapes");
    expect(readdirSync(outside)).toEqual([]);
  });

  test("may be a git repository", async () => {
    const repository = await temporaryDirectory();
    const git = (...args: string[]) => execFileSync("git", ["-C", repository, ...args], { stdio: "ignore" });
    git("init");
    writeFileSync(path.join(repository, "f"), "committed");
    git("add", "f");
    git("-c", "user.name=n", "-c", "user.email=n@example.com", "commit", "-m", "first");
    allowed = [repository];
    const options = { RelativeDest: "local/repo" };
    expect((await fetched(`git::file://${repository}`, options))("local/repo/f")).toBe("committed");
    expect((await fetched(`git::file://${repository}?depth=1`, options))("local/repo/f")).toBe("committed");
    allowed = [];
  });
});

test.each([
  ["github.com/o/r/sub/x", "git", "https://github.com/o/r.git", "sub/x"],
  ["git@github.com:o/r.git", "git", "ssh://git@github.com/o/r.git", ""],
  ["git::ssh://git@host/o/r.git//sub?ref=v1", "git", "ssh://git@host/o/r.git", "sub"],
  ["http::http://host/a.zip", "http", "http://host/a.zip", ""],
  ["https://host/a.tgz//in?archive=tgz&sig=a%2Fb", "http", "https://host/a.tgz?sig=a%2Fb", "in"],
  ["bucket.s3.amazonaws.com/x", "s3", "https://bucket.s3.amazonaws.com/x", ""],
])("%s is read as go-getter reads it", (GetterSource, getter, address, subdirectory) => {
  expect(readSource({ GetterSource, GetterOptions: null } as Artifact)).toMatchObject({
    getter,
    address,
    subdirectory,
  });
});

test("a list that breaks off is an error, and is not waited for", async () => {
  const broken = http.createServer((_request, response) => {
    response.writeHead(200, { "content-length": "100" }).write("half");
    setImmediate(() => response.destroy());
  });
  await new Promise<void>((resolve) => broken.listen(0, "127.0.0.1", resolve));
  const url = new URL(`http://127.0.0.1:${(broken.address() as AddressInfo).port}/`);
  const options = { headers: {}, insecure: false, bytesMax: 1000, timeoutMs: 60_000 };
  await expect(downloadText(url, options)).rejects.toThrow();
  broken.close();
});

test("what is wrong in the file of a Google account has a place, before anybody is asked", async () => {
  const file = path.join(await temporaryDirectory(), "account.json");
  writeFileSync(file, '\uFEFF{"client_email": "é",\r\n}', "utf16le");
  const settings = { ...artifactSettings({}), environment: { GOOGLE_APPLICATION_CREDENTIALS: file } };
  const source = { address: `${base}/storage/v1/b/o`, options: {} } as unknown as Source;
  await expect(fetchFromGcs(source, "", settings, {} as Download)).rejects.toThrow(
    `${file}:2,1: this is not valid JSON: "}" is not allowed here`,
  );
});
