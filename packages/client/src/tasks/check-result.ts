/** A check's latest result, as the API shows it. */
export interface CheckResult {
  ID: string;
  Check: string;
  Group: string;
  Mode: "healthiness" | "readiness";
  Output: string;
  Service: string;
  Status: "pending" | "success" | "failure";
  StatusCode: number;
  Task: string;
  /** Seconds. */
  Timestamp: number;
}
