import {
  type Answer,
  AUTHORITATIVE_ANSWER,
  decode,
  encode,
  type Packet,
  type Question,
  RECURSION_AVAILABLE,
  TRUNCATED_RESPONSE,
} from "dns-packet";

import type { ResponseCode } from "./resolution.js";

/** Response codes. Those above 15 have their upper bits in the EDNS record (RFC 6891 6.1.3). */
const CODES = { NOERROR: 0, FORMERR: 1, SERVFAIL: 2, NXDOMAIN: 3, NOTIMP: 4, REFUSED: 5, BADVERS: 16 } as const;
const RECURSION_DESIRED = 1 << 8;
/** The UDP size that every resolver accepts, and the maximum that is sent, whatever size the client offers. */
const UDP_BYTES_MIN = 512;
const UDP_BYTES_MAX = 4096;

/** A parsed query. */
export interface DnsQuery {
  readonly id: number;
  readonly question: Question | undefined;
  readonly recursionDesired: boolean;
  /** The largest UDP response that the client accepts. */
  readonly udpBytesMax: number;
  /** Whether the query uses EDNS, in which case the response must too. */
  readonly extended: boolean;
  /** The error code to respond with if the query is malformed or unsupported. */
  readonly refusal: "FORMERR" | "NOTIMP" | "BADVERS" | undefined;
}

/** Parses a message. Returns undefined if it is not a query, and should get no response. */
export function readQuery(bytes: Buffer): DnsQuery | undefined {
  if (bytes.length < 12 || (bytes.readUInt16BE(2) & 0x8000) !== 0) return undefined;
  const base = { id: bytes.readUInt16BE(0), question: undefined, recursionDesired: false };
  const refused = { ...base, udpBytesMax: UDP_BYTES_MIN, extended: false } as const;
  if (((bytes.readUInt16BE(2) >> 11) & 0xf) !== 0) return { ...refused, refusal: "NOTIMP" };
  let packet: Packet;
  try {
    packet = decode(bytes);
  } catch {
    return { ...refused, refusal: "FORMERR" };
  }
  const [question, ...more] = packet.questions ?? [];
  const option = packet.additionals?.find((record) => record.type === "OPT");
  const [offered, version] = option?.type === "OPT" ? [option.udpPayloadSize, option.ednsVersion] : [UDP_BYTES_MIN, 0];
  const malformed = question === undefined || more.length > 0;
  return {
    id: base.id,
    question,
    recursionDesired: ((packet.flags ?? 0) & RECURSION_DESIRED) !== 0,
    udpBytesMax: Math.min(UDP_BYTES_MAX, Math.max(UDP_BYTES_MIN, offered)),
    extended: option !== undefined,
    refusal: malformed ? "FORMERR" : version === 0 ? undefined : "BADVERS",
  };
}

export interface DnsAnswer {
  readonly code: ResponseCode | "FORMERR" | "NOTIMP" | "REFUSED" | "BADVERS";
  readonly answers?: readonly Answer[];
  readonly authorities?: readonly Answer[];
  readonly additionals?: readonly Answer[];
  readonly offersRecursion?: boolean;
}

/**
 * Encodes an answer. If it exceeds `bytesMax`, records are dropped and the truncation flag is set, so that the client
 * retries over TCP.
 */
export function writeAnswer(query: DnsQuery, answer: DnsAnswer, bytesMax: number): Buffer {
  const { answers = [], additionals = [] } = answer;
  const whole = encoded(query, answer, 0);
  if (whole.length <= bytesMax) return whole;
  // Additional records are optional, so dropping them is no truncation.
  const bare = encoded(query, { ...answer, additionals: [] }, 0);
  if (additionals.length > 0 && bare.length <= bytesMax) return bare;
  let [low, high] = [0, answers.length];
  while (low < high) {
    const middle = Math.ceil((low + high) / 2);
    const tried = encoded(query, { ...answer, answers: answers.slice(0, middle), additionals: [] }, TRUNCATED_RESPONSE);
    if (tried.length <= bytesMax) low = middle;
    else high = middle - 1;
  }
  return encoded(query, { ...answer, answers: answers.slice(0, low), additionals: [] }, TRUNCATED_RESPONSE);
}

function encoded(
  query: DnsQuery,
  { code, answers = [], authorities = [], additionals = [], offersRecursion }: DnsAnswer,
  extra: number,
) {
  const { id, question, recursionDesired, extended } = query;
  const authority = code === "NOERROR" || code === "NXDOMAIN" || code === "SERVFAIL" ? AUTHORITATIVE_ANSWER : 0;
  const recursion = (recursionDesired ? RECURSION_DESIRED : 0) | (offersRecursion ? RECURSION_AVAILABLE : 0);
  const option: Answer = {
    type: "OPT",
    name: ".",
    udpPayloadSize: UDP_BYTES_MAX,
    ednsVersion: 0,
    flags: 0,
    extendedRcode: CODES[code] >> 4,
    flag_do: false,
    options: [],
  };
  return encode({
    type: "response",
    id,
    questions: question === undefined ? [] : [question],
    flags: authority | extra | recursion | (CODES[code] & 0xf),
    answers: [...answers],
    authorities: [...authorities],
    additionals: [...additionals, ...(extended ? [option] : [])],
  });
}
