import { Tabs } from "../../components/page.js";
import { usePermissions } from "../../data/permissions.js";
import { paths } from "../../paths.js";

const TABS = [
  ["host", "Host volumes", "/volumes"],
  ["csi", "CSI volumes", paths.csiVolumes],
  ["plugins", "CSI plugins", paths.csiPlugins],
] as const;

export function VolumeTabs({ current }: { current: (typeof TABS)[number][0] }) {
  const seesPlugins = usePermissions().can("listPlugins") || current === "plugins";
  const tabs = TABS.filter(([name]) => name !== "plugins" || seesPlugins);
  return <Tabs label="Kinds of storage" tabs={tabs} current={current} />;
}
