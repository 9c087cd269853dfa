/** The result of one probe. */
export interface ProbeFinding {
  readonly status: "passing" | "warning" | "critical";
  /** The service responded, whether or not it is healthy. */
  readonly reached: boolean;
  /** The HTTP status code. 0 for other probes. */
  readonly code: number;
  /** The HTTP reason phrase. Empty for other probes. */
  readonly message: string;
  /** The start of the response body, or the reason why there was no response. */
  readonly detail: string;
}

export function unreachable(detail: string): ProbeFinding {
  return { status: "critical", reached: false, code: 0, message: "", detail };
}

export function respondedFinding(status: ProbeFinding["status"], detail = ""): ProbeFinding {
  return { status, reached: true, code: 0, message: "", detail };
}
