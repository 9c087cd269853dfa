export const NEWLINE = 0x0a;

export const lineEnd = (data: Buffer, start: number): number => data.indexOf(NEWLINE, start) + 1 || data.length;

export function lineStarts(data: Buffer): number[] {
  const starts: number[] = [];
  for (let start = 0; start < data.length; start = lineEnd(data, start)) starts.push(start);
  return starts;
}
