import type { Driver } from "@steppe/drivers";

/** Whether the driver has a container engine that has worked, and does not respond now. */
export async function isEngineDown(driver: Driver | undefined): Promise<boolean> {
  if (!driver?.refreshes) return false;
  const { detected, healthy } = await driver.fingerprint();
  return detected && !healthy;
}
