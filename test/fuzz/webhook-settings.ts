import type { Chance } from './chance.ts'
import { MEMBER_NAMES } from './json-values.ts'

const PATHS = ['$', '$.id', '$.data.items[0]', "$['first name']", '$[-1]', '$.type', '$.data']
const NO_PATHS = ['$..id', '$[*]', 'id', '', '$.', "$['a"]
const TEXTS = ['eu', '', '7', 'ü', 'a\r\nb: c', '\u0000', '\ud83d', '*', 'x'.repeat(900)]
const NUMBERS = [0, 1, 2, 7, 100, 1_000, 60_000, 0.5, -1, 1e300, 2 ** 53]
const SECRETS = [
  `whsec_${Buffer.alloc(24, 7).toString('base64')}`,
  `whsec_${Buffer.alloc(64, 9).toString('base64')}`,
  `whsk_${Buffer.alloc(32, 3).toString('base64')}`,
  ...['whsec_', 'whsk_AAAA', 'whpk_AAAA', 'a secret of GitHub', 'ü\n', ''],
]

const TOPICS = [['orders'], ['orders', 'invoices']]
const NO_TOPICS = [['orders', 'orders'], ['__inside'], ['a b'], ['orders', 'orders.dlq'], ['x'.repeat(249)]]

type Draw = (chance: Chance) => unknown

const oneOf =
  (...values: readonly unknown[]): Draw =>
  (chance) =>
    chance.pick(values)

/** An object with some of these members. */
const some =
  (members: Readonly<Record<string, Draw>>, share = 0.4): Draw =>
  (chance) => {
    const drawn = Object.entries(members).filter(() => chance.is(share))
    return Object.fromEntries(drawn.map(([name, draw]) => [name, draw(chance)]))
  }

const several =
  (draw: Draw, max: number): Draw =>
  (chance) =>
    Array.from({ length: chance.below(max + 1) }, () => draw(chance))

const somePath: Draw = (chance) => chance.pick(chance.is(0.95) ? PATHS : NO_PATHS)
const plain = oneOf(...TEXTS, ...NUMBERS, true, false, null)

function someCondition(chance: Chance): unknown {
  const asked = some({
    in: several(plain, 4),
    not_in: several(plain, 4),
    exists: oneOf(true, false, true),
    prefix: oneOf(...TEXTS),
    at_least: oneOf(...NUMBERS),
    at_most: oneOf(...NUMBERS),
  })(chance) as object
  const about = chance.is(0.5)
    ? { header: chance.pick(['region', '', 'ce_type', 'ü']) }
    : { path: somePath(chance) }
  return { ...about, ...asked }
}

function someProjection(chance: Chance): unknown {
  const names = Array.from({ length: 1 + chance.below(6) }, () => chance.pick(MEMBER_NAMES))
  return Object.fromEntries(names.map((name) => [name, somePath(chance)]))
}

const MEMBERS: Readonly<Record<string, Draw>> = {
  description: oneOf(...TEXTS),
  starts_at: oneOf('latest', 'earliest'),
  event_types: several(oneOf('*', 'invoice.*', 'invoice.paid', 'a', 'ü', 'a.b.*', '.a', 'a*'), 3),
  filter: several(someCondition, 3),
  projection: someProjection,
  mode: oneOf('standard', 'github', 'stripe', 'cloudevents_binary', 'cloudevents_structured', 'raw'),
  body: oneOf('as_is', 'envelope'),
  headers: some(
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
  rate_limit: (chance) => ({
    limit: chance.pick([1, 2, 10, 1_000, 1e9, 2 ** 53]),
    window: chance.pick(['1s', '10s', '1m', '100ms', '1ms', 'day', 'month', '366d', '1d', 'x']),
    ...(some(
      {
        algorithm: oneOf('token_bucket', 'gcra', 'fixed_window', 'sliding_log', 'sliding_counter'),
        burst: oneOf(1, 3, 1e9),
        zone: oneOf('Europe/Berlin', 'UTC', 'Mars'),
        parts: oneOf(1, 2, 60, 1e9),
        rounding: oneOf('interpolate', 'conservative'),
      },
      0.3,
    )(chance) as object),
  }),
  timeout_ms: oneOf(100, 30_000),
  retry: some({
    schedule_ms: several(oneOf(0, 1, 1_000, 7 * 86_400_000), 4),
    profile: oneOf('standard', 'short', 'long'),
    jitter: oneOf(0, 0.2, 1),
  }),
  breaker: (chance) =>
    chance.is(0.2)
      ? null
      : some({
          failure_ratio: oneOf(0.01, 0.5, 1),
          window: oneOf(1, 3, 1_000),
          min_requests: oneOf(1, 5, 1_000),
          open_ms: oneOf(100, 3_600_000),
        })(chance),
  max_parked: oneOf(1, 100_000),
  when_parked_full: oneOf('wait', 'dead_letter'),
  dead_letter: oneOf('letters', 'orders', '__inside', '..'),
  disable_after_ms: oneOf(null, 60_000),
  secret: oneOf(...SECRETS),
  secrets: oneOf([], 7),
  state: oneOf({}, { status: 'active' }),
}

/** The body of a webhook as a client may send it: mostly one that has the right shape, since that is looked at first. */
export function someWebhook(chance: Chance): Readonly<Record<string, unknown>> {
  const topics = chance.pick(chance.is(0.95) ? TOPICS : NO_TOPICS)
  const members = some(MEMBERS, chance.pick([0.1, 0.2, 0.5]))(chance) as object
  const given: Record<string, unknown> = { url: 'https://a.example/hook', topics, ...members }
  if (chance.is(0.05)) given[chance.pick([...Object.keys(MEMBERS), 'other'])] = plain(chance)
  return given
}
