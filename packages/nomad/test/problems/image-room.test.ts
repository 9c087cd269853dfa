import { expect, test } from "@jest/globals";

import { imageRoomProblems } from "../../src/problems/image-problems.js";

const NoImageRoom = { Directory: "/var/lib/steppe", FreeMB: 480, ReserveMB: 512 };

test.each([
  ["a", "abc", 1, 0],
  ["ab", "abc", 1, 1],
  ["ab", "abc", 0, 0],
  ["ad", "abc", 1, 0],
  ["ab", "abcd", 1, 1],
  ["a", "a", 1, 1],
])("without room on %j of the voters %j, and with %d images, there are %d problems", (full, voters, images, count) => {
  const reports = new Map([...full].map((name) => [name, { NoImageRoom }]));
  expect(imageRoomProblems({ count: () => images }, reports, [...voters])).toHaveLength(count);
});
