/** A variable as `GET /v1/var/PATH` returns it. */
export interface VariableResponse {
  readonly Namespace: string;
  readonly Path: string;
  readonly CreateIndex: number;
  readonly ModifyIndex: number;
  readonly CreateTime: number;
  readonly ModifyTime: number;
  readonly Items: Readonly<Record<string, string>>;
}

/** Percent-encodes a name for a URL path, and keeps its slashes. */
export const encodePath = (name: string): string => name.split("/").map(encodeURIComponent).join("/");
