import type { TaskGroup } from "@steppe/structs";

/** The images of a group's tasks. They wrap instead of being cut, because the tag is at the end. */
export function Images({ group }: { group: TaskGroup }) {
  // The image of a sidecar is Steppe's choice, not the job's.
  const images = group.Tasks.filter(({ Kind }) => !Kind.startsWith("connect-")).map(({ Config }) => Config?.["image"]);
  return (
    <>
      {[...new Set(images)].map(
        (image) =>
          typeof image === "string" && (
            <code key={image} class="image">
              {image}
            </code>
          ),
      )}
    </>
  );
}
