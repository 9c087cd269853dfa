import { describe, expect, test } from "@jest/globals";

import { responseError } from "../src/data/failure.js";

const said = (status: number, text: string): string =>
  responseError(new Response(null, { status, statusText: "Conflict" }), text).message;

describe("why a request had no success", () => {
  test("a message is shown as it is", () => {
    expect(said(500, "No cluster leader\n")).toBe("No cluster leader");
  });

  test("an answer that holds data is not shown: a variable that is there already is sent with its values", () => {
    expect(said(409, '{"Path":"db","Items":{"password":"hunter2"}}')).toBe("409 Conflict");
    expect(said(409, ' [{"password":"hunter2"}]')).toBe("409 Conflict");
    expect(said(409, "")).toBe("409 Conflict");
  });
});
