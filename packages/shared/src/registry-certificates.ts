import { readdir, readFile } from "node:fs/promises";
import * as path from "node:path";
import { rootCertificates } from "node:tls";

const SYSTEM_AUTHORITIES = ["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt"];

/** What the engines use for a registry: the system's authorities, and the files of containers-certs.d(5). */
export async function certificatesFor(host: string): Promise<{ ca: string[]; cert?: string; key?: string }> {
  const files = [...SYSTEM_AUTHORITIES];
  for (const directory of ["docker", "containers"].map((name) => path.join("/etc", name, "certs.d", host)))
    for (const name of await readdir(directory).catch(() => [])) files.push(path.join(directory, name));
  const read = async (ending: string): Promise<string[]> => {
    const texts = files.filter((file) => file.endsWith(ending)).map((file) => readFile(file, "utf8").catch(() => ""));
    return (await Promise.all(texts)).filter(Boolean);
  };
  const [[cert], [key]] = [await read(".cert"), await read(".key")];
  return { ca: [...new Set([...rootCertificates, ...(await read(".crt"))])], ...(cert && key && { cert, key }) };
}
