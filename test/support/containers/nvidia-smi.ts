// A stand-in for nvidia-smi. Its output has the elements that nvidia-smi(1) describes, in the real program's order.
import { mkdirSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";

export interface Card {
  readonly id: string;
  readonly minor: number;
  readonly model?: string;
  readonly memoryMiB?: number;
  /** Further elements. */
  readonly more?: string;
}

const cardXml = ({ id, minor, model = "Tesla T4", memoryMiB = 15360, more = "" }: Card): string => `
	<gpu id="00000000:0${minor}:00.0">
		<product_name>${model}</product_name>
		<display_mode>Disabled</display_mode>
		<persistence_mode>Enabled</persistence_mode>
		${more}
		<uuid>${id}</uuid>
		<minor_number>${minor}</minor_number>
		<pci>
			<pci_bus_id>00000000:0${minor}:00.0</pci_bus_id>
			<pci_gpu_link_info>
				<pcie_gen><max_link_gen>3</max_link_gen><current_link_gen>1</current_link_gen></pcie_gen>
				<link_widths><max_link_width>16x</max_link_width><current_link_width>8x</current_link_width></link_widths>
			</pci_gpu_link_info>
		</pci>
		<fb_memory_usage><total>${memoryMiB} MiB</total><used>3 MiB</used></fb_memory_usage>
		<bar1_memory_usage><total>256 MiB</total><used>2 MiB</used></bar1_memory_usage>
		<gpu_power_readings><power_draw>9.71 W</power_draw><current_power_limit>70.00 W</current_power_limit></gpu_power_readings>
		<clocks><sm_clock>300 MHz</sm_clock><mem_clock>405 MHz</mem_clock></clocks>
		<max_clocks><sm_clock>1590 MHz</sm_clock><mem_clock>5001 MHz</mem_clock></max_clocks>
	</gpu>`;

/** The output of `nvidia-smi -q -x`. */
export const smiReport = (cards: readonly Card[]): string => `<?xml version="1.0" ?>
<!DOCTYPE nvidia_smi_log SYSTEM "nvsmi_device_v12.dtd">
<nvidia_smi_log>
	<driver_version>550.54.15</driver_version>
	<attached_gpus>${cards.length}</attached_gpus>${cards.map(cardXml).join("")}
</nvidia_smi_log>
`;

/** Writes the program into the directory, or changes what it prints. Returns a PATH that has it. */
export function installSmi(directory: string, output: string, exitCode = 0): string {
  mkdirSync(directory, { recursive: true });
  writeFileSync(join(directory, "next"), `#!/bin/sh\ncat <<'END'\n${output}\nEND\nexit ${exitCode}\n`, { mode: 0o755 });
  renameSync(join(directory, "next"), join(directory, "nvidia-smi"));
  return `${directory}:${process.env["PATH"]}`;
}
