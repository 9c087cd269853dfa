/** A variable as `GET /v1/var/PATH` returns it. */
export interface VariableAnswer {
  readonly Namespace: string;
  readonly Path: string;
  readonly CreateIndex: number;
  readonly ModifyIndex: number;
  readonly CreateTime: number;
  readonly ModifyTime: number;
  readonly Items: Readonly<Record<string, string>>;
}

/** A name with slashes, as a part of a path. */
export const encoded = (name: string): string => name.split("/").map(encodeURIComponent).join("/");
