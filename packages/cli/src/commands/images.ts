import { type Command, flag, OUTPUT_FLAGS } from "../command.js";

const handlers = () => import("../handlers/images/commands.js");

export const imageCommands: readonly Command[] = [
  {
    name: "image push",
    arguments: "IMAGE",
    summary: "stores an image of your Docker on the servers, and prints its reference for a job file",
    flags: { archive: flag.text("read the image from this file of `docker save`, without Docker") },
    run: async (invocation) => (await handlers()).push(invocation),
  },
  {
    name: "image list",
    summary: "lists the images that the servers store for the namespace",
    flags: OUTPUT_FLAGS,
    run: async (invocation) => (await handlers()).list(invocation),
  },
];
