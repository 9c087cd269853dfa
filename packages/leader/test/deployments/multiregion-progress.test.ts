import { describe, expect, test } from "@jest/globals";
import type { Multiregion } from "@steppe/structs";
import * as fc from "fast-check";

import { ABSENT, nextStep, NOTHING_TO_DEPLOY } from "../../src/deployments/multiregion-progress.js";

const NAMES = ["north", "south", "west", "east"];

const block = (MaxParallel: number, OnFailure = "", names = NAMES): Multiregion => ({
  Strategy: { MaxParallel, OnFailure },
  Regions: names.map((Name) => ({ Name, Count: 0, Datacenters: null, NodePool: "", Meta: null })),
});

describe("a region's next step", () => {
  const of = (region: string, status: string, statuses: Record<string, string>, multiregion = block(1)) =>
    nextStep(multiregion, region, status, (name) => statuses[name] ?? "pending")?.Status;

  test("nobody begins before all have the job; then it goes in order, as many as may", () => {
    expect(of("north", "pending", { east: ABSENT })).toBeUndefined();
    expect(of("north", "pending", {})).toBe("running");
    expect(of("south", "pending", { north: "running" })).toBeUndefined();
    expect(of("south", "pending", { north: "blocked" })).toBe("running");
    expect(of("south", "pending", { north: "running" }, block(2))).toBe("running");
    expect(of("east", "pending", {}, block(0))).toBe("running");
  });

  test("a failure ends those after it, all, or none else", () => {
    const statuses = { north: "blocked", south: "failed" };
    expect(of("west", "pending", statuses)).toBe("failed");
    expect(of("north", "blocked", { ...statuses, west: "failed", east: "failed" })).toBeUndefined();
    expect(of("north", "blocked", statuses, block(1, "fail_all"))).toBe("failed");
    expect(of("west", "pending", statuses, block(1, "fail_local"))).toBe("running");
    expect(of("west", "blocked", { ...statuses, east: "blocked" }, block(1, "fail_local"))).toBeUndefined();
  });

  test("a region that has nothing to deploy holds nobody up, and one that gave the version up releases nobody", () => {
    const statuses = { north: NOTHING_TO_DEPLOY, south: "cancelled", east: "successful" };
    expect(of("west", "pending", { ...statuses, south: "successful", east: "cancelled" })).toBe("running");
    for (const onFailure of ["", "fail_all", "fail_local"])
      expect(of("west", "pending", statuses, block(1, onFailure))).toBe("failed");
    expect(of("west", "blocked", statuses)).toBe("unblocking");
    expect(of("west", "unblocking", statuses)).toBe("successful");
  });
});

test("in whatever order regions look, no more run than may, none succeeds before all are done, and all come to an end", async () => {
  await fc.assert(
    fc.property(
      fc.integer({ min: 2, max: 4 }),
      fc.integer({ min: 0, max: 3 }),
      fc.constantFrom("", "fail_all", "fail_local"),
      fc.array(fc.tuple(fc.nat(3), fc.constantFrom("look", "look", "healthy", "unhealthy")), { maxLength: 60 }),
      (count, maxParallel, onFailure, events) => {
        const names = NAMES.slice(0, count);
        const multiregion = block(maxParallel, onFailure, names);
        const status = new Map(names.map((name) => [name, "pending"]));
        let anyFailed = false;
        const look = (name: string): boolean => {
          const next = nextStep(multiregion, name, status.get(name) as string, (other) => status.get(other) as string);
          if (next?.Status === "successful") {
            const before = [...status.values()];
            expect(before.some((each) => each === "pending" || each === "running")).toBe(false);
          }
          if (next) status.set(name, next.Status);
          const running = [...status.values()].filter((each) => each === "running").length;
          if (maxParallel > 0) expect(running).toBeLessThanOrEqual(maxParallel);
          return next !== undefined;
        };
        for (const [at, event] of events) {
          const name = names[at % count] as string;
          if (event === "look") look(name);
          else if (status.get(name) === "running") {
            status.set(name, event === "healthy" ? "blocked" : "failed");
            anyFailed ||= event === "unhealthy";
          }
        }
        for (let moved = true; moved;) {
          moved = false;
          for (const name of names) {
            if (status.get(name) === "running") {
              status.set(name, "blocked");
              moved = true;
            }
            moved = look(name) || moved;
          }
        }
        const ends = names.map((name) => status.get(name));
        if (!anyFailed) expect(new Set(ends)).toEqual(new Set(["successful"]));
        else expect(ends).not.toContain("successful");
        if (anyFailed && onFailure === "fail_all") expect(new Set(ends)).toEqual(new Set(["failed"]));
      },
    ),
    { numRuns: 300 },
  );
});
