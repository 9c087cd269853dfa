import { describe, expect, test } from "@jest/globals";

import { renderAddresses } from "../../src/configuration/address-templates.js";
import { resolveConfiguration } from "../../src/configuration/index.js";
import type { InterfaceAddress } from "../../src/configuration/interface-addresses.js";

const UP = ["up", "broadcast", "multicast"];
const MACHINE: InterfaceAddress[] = [
  { name: "lo", address: "127.0.0.1", maskBits: 8, isDefault: false, interfaceFlags: ["up", "loopback"] },
  { name: "lo", address: "::1", maskBits: 128, isDefault: false, interfaceFlags: ["up", "loopback"] },
  { name: "veth0", address: "172.17.0.1", maskBits: 16, isDefault: false, interfaceFlags: UP },
  { name: "eth0", address: "fe80::1", maskBits: 64, isDefault: true, interfaceFlags: UP },
  { name: "eth0", address: "10.1.2.3", maskBits: 24, isDefault: true, interfaceFlags: UP },
  { name: "eth0", address: "8.8.4.4", maskBits: 29, isDefault: true, interfaceFlags: UP },
  { name: "eth0", address: "2a01:4f8::7", maskBits: 64, isDefault: true, interfaceFlags: UP },
  { name: "eth1", address: "10.9.0.2", maskBits: 16, isDefault: false, interfaceFlags: UP },
];
const bindAddress = (template: string): string | undefined =>
  renderAddresses({ bind_addr: template }, () => MACHINE).bind_addr;

describe("templates of go-sockaddr's give addresses of the machine", () => {
  test.each([
    ["{{ GetPrivateIP }}", "10.1.2.3"],
    ["{{ GetPublicIP }}", "8.8.4.4"],
    ['{{ GetInterfaceIP "eth0" }}', "10.1.2.3"],
    ['{{ GetInterfaceIP "^eth1" }}', "10.9.0.2"],
    ['{{ GetInterfaceIP "lo" }}:4647', "127.0.0.1:4647"],
    ['{{ GetPrivateInterfaces | attr "address" }}', "10.1.2.3"],
    ["{{ GetPublicInterfaces | include `type` `IPv6` | limit 1 | attr `address` }}", "2a01:4f8::7"],
    ['{{ GetDefaultInterfaces | exclude "type" "ipv6" | sort "-address" | attr "address" }}', "10.1.2.3"],
    ['{{ GetAllInterfaces | include "network" "10.9.0.0/16|192.168.0.0/16" | attr "address" }}', "10.9.0.2"],
    ['{{ GetAllInterfaces | include "name" "^v" | attr "address" }}', "172.17.0.1"],
    ['{{ GetAllInterfaces | exclude "flags" "loopback" | offset 1 | attr "address" }}', "fe80::1"],
    ['{{ GetAllInterfaces | include "RFC" "1918" | sort "size,address" | attr "address" }}', "10.9.0.2"],
    ['{{ GetAllInterfaces | include "size" "29" | attr "address" }}', "8.8.4.4"],
    ['{{ range GetAllInterfaces }}{{ if eq .name "eth1" }}{{ . | attr "address" }}{{ end }}{{ end }}', "10.9.0.2"],
  ])("%s", (template, address) => {
    expect(bindAddress(template)).toBe(address);
  });

  test("in every setting that names addresses, and nowhere else", () => {
    const eth0 = '{{ GetInterfaceIP "eth0" }}';
    const file = {
      addresses: { http: eth0 },
      advertise: { rpc: `${eth0}:7` },
      client: {
        network_interface: '{{ GetDefaultInterfaces | unique "name" | join "name" " " }}',
        host_network: { inner: { cidr: '{{ GetInterfaceIP "eth1" }}/32' } },
        meta: { text: eth0 },
      },
      server: { server_join: { retry_join: ["a", "{{ GetPrivateIPs }}"] } },
    };
    expect(renderAddresses(file, () => MACHINE)).toEqual({
      addresses: { http: "10.1.2.3" },
      advertise: { rpc: "10.1.2.3:7" },
      client: { network_interface: "eth0", host_network: { inner: { cidr: "10.9.0.2/32" } }, meta: { text: eth0 } },
      server: { server_join: { retry_join: ["a", "10.1.2.3", "172.17.0.1", "10.9.0.2"] } },
    });
  });

  test("the agent listens on and advertises what they give", () => {
    const loopback = '{{ GetInterfaceIP "lo" }}';
    const sixth = '{{ GetAllInterfaces | include "name" "^lo$" | include "type" "ipv6" | attr "address" }}';
    const { bind, advertise } = resolveConfiguration(
      { data_dir: "/d", bind_addr: loopback, advertise: { http: sixth }, server: { enabled: true } },
      { dev: false },
    );
    expect(bind.http).toEqual({ host: "127.0.0.1", port: 4646 });
    expect(advertise).toMatchObject({ http: "[::1]:4646", rpc: "127.0.0.1:4647" });
  });
});

test.each([
  ['{{ GetInterfaceIP "wg0" }}', /^"bind_addr": .* gives no address\. This machine has 127\.0\.0\.1 \(lo\), /],
  ['{{ GetInterfaceIP "wg0" }}:4646', /gives no address/],
  ["{{ GetPrivateIPs }}", /takes one address, and .* gives 10\.1\.2\.3 172\.17\.0\.1 10\.9\.0\.2/],
  ["{{ GetAllInterfaces }}", /which is not an address/],
  ["{{ GetPirvateIP }}", /cannot be evaluated: function "GetPirvateIP" not defined$/],
  ['{{ GetAllInterfaces | include "colour" "red" }}', /"colour" is not a known filter: choose from address, name/],
  ["{{ GetPrivateIP", /cannot be evaluated/],
])("%s is refused", (template, text) => {
  expect(() => bindAddress(template)).toThrow(text);
});

test("cloud auto-join is refused instead of being looked up as a name, and a command is left as it is", () => {
  const withEntry = (value: string) => ({ server: { server_join: { retry_join: ["10.0.0.1", value] } } });
  const render = (value: string) => () => renderAddresses(withEntry(value), () => MACHINE);
  expect(render("provider=aws tag_value=secret")).toThrow(
    /"server\.server_join\.retry_join": cloud auto-join .* exec=/,
  );
  expect(render("provider=aws tag_value=secret")).not.toThrow(/secret/);
  expect(render("exec= ")).toThrow(/exec= needs a command/);
  expect(render("exec=list --format {{.IP}}")()).toEqual(withEntry("exec=list --format {{.IP}}"));
});
