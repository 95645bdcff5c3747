import { MEMBER_NAMES } from './json-values.ts'
import type { Random } from './random.ts'

const PATHS = ['$', '$.id', '$.data.items[0]', "$['first name']", '$[-1]', '$.type', '$.data']
const INVALID_PATHS = ['$..id', '$[*]', 'id', '', '$.', "$['a"]
const TEXTS = ['eu', '', '7', 'ü', 'a\r\nb: c', '\u0000', '\ud83d', '*', 'x'.repeat(900)]
const NUMBERS = [0, 1, 2, 7, 100, 1_000, 60_000, 0.5, -1, 1e300, 2 ** 53]
const SECRETS = [
  `whsec_${Buffer.alloc(24, 7).toString('base64')}`,
  `whsec_${Buffer.alloc(64, 9).toString('base64')}`,
  `whsk_${Buffer.alloc(32, 3).toString('base64')}`,
  ...['whsec_', 'whsk_AAAA', 'whpk_AAAA', 'a secret of GitHub', 'ü\n', ''],
]

const TOPICS = [['orders'], ['orders', 'invoices']]
const INVALID_TOPICS = [
  ['orders', 'orders'],
  ['__inside'],
  ['a b'],
  ['orders', 'orders.dlq'],
  ['x'.repeat(249)],
]

type ValueGenerator = (random: Random) => unknown

const oneOf =
  (...values: readonly unknown[]): ValueGenerator =>
  (random) =>
    random.pick(values)

/** Returns a generator of objects with a random subset of these properties. */
const objectOf =
  (members: Readonly<Record<string, ValueGenerator>>, probability = 0.4): ValueGenerator =>
  (random) => {
    const drawn = Object.entries(members).filter(() => random.chance(probability))
    return Object.fromEntries(drawn.map(([name, generate]) => [name, generate(random)]))
  }

const arrayOf =
  (generate: ValueGenerator, max: number): ValueGenerator =>
  (random) =>
    Array.from({ length: random.below(max + 1) }, () => generate(random))

const randomPath: ValueGenerator = (random) => random.pick(random.chance(0.95) ? PATHS : INVALID_PATHS)
const scalar = oneOf(...TEXTS, ...NUMBERS, true, false, null)

function randomCondition(random: Random): unknown {
  const operators = objectOf({
    in: arrayOf(scalar, 4),
    not_in: arrayOf(scalar, 4),
    exists: oneOf(true, false, true),
    prefix: oneOf(...TEXTS),
    at_least: oneOf(...NUMBERS),
    at_most: oneOf(...NUMBERS),
  })(random) as object
  const subject = random.chance(0.5)
    ? { header: random.pick(['region', '', 'ce_type', 'ü']) }
    : { path: randomPath(random) }
  return { ...subject, ...operators }
}

function randomProjection(random: Random): unknown {
  const names = Array.from({ length: 1 + random.below(6) }, () => random.pick(MEMBER_NAMES))
  return Object.fromEntries(names.map((name) => [name, randomPath(random)]))
}

const MEMBERS: Readonly<Record<string, ValueGenerator>> = {
  description: oneOf(...TEXTS),
  starts_at: oneOf('latest', 'earliest'),
  event_types: arrayOf(oneOf('*', 'invoice.*', 'invoice.paid', 'a', 'ü', 'a.b.*', '.a', 'a*'), 3),
  filter: arrayOf(randomCondition, 3),
  projection: randomProjection,
  mode: oneOf('standard', 'svix', 'github', 'stripe', 'cloudevents_binary', 'cloudevents_structured', 'raw'),
  body: oneOf('as_is', 'envelope'),
  headers: objectOf(
    {
      authorization: oneOf('Bearer x', 'Basic a:b', 'ü\n'),
      'x-own': oneOf('1', 'a b'),
      'Content-Type': oneOf('text/csv', 'application/json'),
      'user-agent': oneOf('me'),
      'bad name': oneOf('1'),
      host: oneOf('inside'),
    },
    0.2,
  ),
  handshake: oneOf(true, false),
  ordering: oneOf('none', 'key', 'partition'),
  concurrency: oneOf(1, 2, 1_000),
  rate_limit: (random) => ({
    limit: random.pick([1, 2, 10, 1_000, 1e9, 2 ** 53]),
    window: random.pick(['1s', '10s', '1m', '100ms', '1ms', 'day', 'month', '366d', '1d', 'x']),
    ...(objectOf(
      {
        algorithm: oneOf('token_bucket', 'gcra', 'fixed_window', 'sliding_log', 'sliding_counter'),
        burst: oneOf(1, 3, 1e9),
        zone: oneOf('Europe/Berlin', 'UTC', 'Mars'),
        parts: oneOf(1, 2, 60, 1e9),
        rounding: oneOf('interpolate', 'conservative'),
      },
      0.3,
    )(random) as object),
  }),
  timeout_ms: oneOf(100, 30_000),
  retry: objectOf({
    schedule_ms: arrayOf(oneOf(0, 1, 1_000, 7 * 86_400_000), 4),
    profile: oneOf('standard', 'short', 'long'),
    jitter: oneOf(0, 0.2, 1),
  }),
  breaker: (random) =>
    random.chance(0.2)
      ? null
      : objectOf({
          failure_ratio: oneOf(0.01, 0.5, 1),
          window: oneOf(1, 3, 1_000),
          min_requests: oneOf(1, 5, 1_000),
          open_ms: oneOf(100, 3_600_000),
        })(random),
  max_parked: oneOf(1, 100_000),
  when_parked_full: oneOf('wait', 'dead_letter'),
  dead_letter: oneOf('letters', 'orders', '__inside', '..'),
  disable_after_ms: oneOf(null, 60_000),
  secret: oneOf(...SECRETS),
  secrets: oneOf([], 7),
  state: oneOf({}, { status: 'active' }),
}

/** Generates a webhook request body. Most match the JSON schema, so that they reach the later checks. */
export function randomWebhook(random: Random): Readonly<Record<string, unknown>> {
  const topics = random.pick(random.chance(0.95) ? TOPICS : INVALID_TOPICS)
  const members = objectOf(MEMBERS, random.pick([0.1, 0.2, 0.5]))(random) as object
  const body: Record<string, unknown> = { url: 'https://a.example/hook', topics, ...members }
  if (random.chance(0.05)) body[random.pick([...Object.keys(MEMBERS), 'other'])] = scalar(random)
  return body
}
