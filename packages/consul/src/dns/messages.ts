import {
  type Answer,
  AUTHORITATIVE_ANSWER,
  decode,
  encode,
  type Packet,
  type Question,
  TRUNCATED_RESPONSE,
} from "dns-packet";

import type { ResponseCode } from "./resolution.js";

/** Those above 15 have their upper bits in the answer's EDNS record (RFC 6891 6.1.3). */
const CODES = { NOERROR: 0, FORMERR: 1, SERVFAIL: 2, NXDOMAIN: 3, NOTIMP: 4, REFUSED: 5, BADVERS: 16 } as const;
const RECURSION_DESIRED = 1 << 8;
/** What every resolver takes over UDP, and what is sent at most, however much one says that it takes. */
const UDP_BYTES_MIN = 512;
const UDP_BYTES_MAX = 4096;

/** A message that can be answered. */
export interface DnsQuery {
  readonly id: number;
  readonly question: Question | undefined;
  readonly recursionDesired: boolean;
  /** How many bytes the client takes over UDP. */
  readonly udpBytesMax: number;
  /** It speaks EDNS, and so must the answer. */
  readonly extended: boolean;
  /** Set where it cannot be answered otherwise. */
  readonly refusal: "FORMERR" | "NOTIMP" | "BADVERS" | undefined;
}

/** Reads a message; undefined for what is no query at all, which is best left without an answer. */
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
}

/** The answer's bytes; where there are too many, with fewer records, and marked as truncated so that the client comes back over TCP. */
export function writeAnswer(query: DnsQuery, answer: DnsAnswer, bytesMax: number): Buffer {
  const { answers = [], additionals = [] } = answer;
  const whole = encoded(query, answer, 0);
  if (whole.length <= bytesMax) return whole;
  // Additional records are a courtesy: without them nothing is missing.
  const bare = encoded(query, { ...answer, additionals: [] }, 0);
  if (additionals.length > 0 && bare.length <= bytesMax) return bare;
  let [few, many] = [0, answers.length];
  while (few < many) {
    const middle = Math.ceil((few + many) / 2);
    const tried = encoded(query, { ...answer, answers: answers.slice(0, middle), additionals: [] }, TRUNCATED_RESPONSE);
    if (tried.length <= bytesMax) few = middle;
    else many = middle - 1;
  }
  return encoded(query, { ...answer, answers: answers.slice(0, few), additionals: [] }, TRUNCATED_RESPONSE);
}

function encoded(
  query: DnsQuery,
  { code, answers = [], authorities = [], additionals = [] }: DnsAnswer,
  extra: number,
) {
  const { id, question, recursionDesired, extended } = query;
  const authority = code === "NOERROR" || code === "NXDOMAIN" || code === "SERVFAIL" ? AUTHORITATIVE_ANSWER : 0;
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
    flags: authority | extra | (recursionDesired ? RECURSION_DESIRED : 0) | (CODES[code] & 0xf),
    answers: [...answers],
    authorities: [...authorities],
    additionals: [...additionals, ...(extended ? [option] : [])],
  });
}
