import type { Frame } from '../../support/clients/resp-socket.ts'

/** Two replies to one command that are not byte for byte equal. */
interface Mismatch {
  /** In upper case. */
  readonly command: string
  readonly millrace: Frame
  readonly redis: Frame
  /** The most by which the two servers' times can differ, because they do not run a command simultaneously. */
  readonly skewMs: number
}

const TIME_UNITS_MS: Readonly<Record<string, number>> = {
  TTL: 1_000,
  PTTL: 1,
  EXPIRETIME: 1_000,
  PEXPIRETIME: 1,
}

/** Every difference that the fuzzer accepts, by name. docs/internals/test-harnesses.md explains each one. */
export const TOLERATED_DIFFERENCES: Readonly<Record<string, (mismatch: Mismatch) => boolean>> = {
  'clock readings': ({ command, millrace, redis, skewMs }) => {
    if (command === 'TIME') return Math.abs(timeMsOf(millrace) - timeMsOf(redis)) <= skewMs
    const unitMs = TIME_UNITS_MS[command]
    if (unitMs === undefined || ![millrace, redis].every(({ raw }) => /^:\d/.test(raw))) return false
    return Math.abs(Number(millrace.text) - Number(redis.text)) <= Math.ceil(skewMs / unitMs)
  },
  'notation of large scores': ({ command, millrace, redis }) =>
    command === 'ZSCAN' && withPlainScores(millrace) === withPlainScores(redis),
  'booleans from scripts': ({ command, millrace, redis }) =>
    command.startsWith('EVAL') && millrace.raw === redis.raw.replace(/^#t$/gm, ':1').replace(/^#f$/gm, ':0'),
  'order of keys': ({ command, millrace, redis }) =>
    (command === 'KEYS' || command === 'PUBSUB') &&
    millrace.raw.length === redis.raw.length &&
    redis.items.length > 1 &&
    sorted(millrace) === sorted(redis),
  'order of members': ({ command, millrace, redis }) => {
    const [ours, theirs] = [millrace, redis].map((reply) => (command === 'SSCAN' ? reply.items[1] : reply))
    return (
      /^S(MEMBERS|INTER|UNION|DIFF|SCAN|RANDMEMBER)$/.test(command) &&
      millrace.raw[0] === redis.raw[0] &&
      millrace.raw.length === redis.raw.length &&
      (theirs?.items.length ?? 0) > 1 &&
      sorted(ours!) === sorted(theirs!)
    )
  },
}

function timeMsOf({ items: [seconds, microseconds] }: Frame): number {
  return Number(seconds?.text) * 1_000 + Number(microseconds?.text) / 1_000
}

function withPlainScores({ raw }: Frame): string {
  return raw.replace(/^\$\d+\r\n(-?\d{18,19}|-?[\d.]+e\+1[78])$/gm, (_match, score) => `${Number(score)}`)
}

function sorted({ items }: Frame): string {
  return items
    .map(({ raw }) => raw)
    .sort()
    .join('')
}
