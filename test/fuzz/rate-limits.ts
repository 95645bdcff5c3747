import { isDeepStrictEqual } from 'node:util'
import type { CheckResult } from '../../src/extensions/rate-limiter/checks/evaluate-check.ts'
import { type LimitCheck, parseLimitCheck } from '../../src/extensions/rate-limiter/checks/limit-check.ts'
import { CHECK_REQUEST_SCHEMA } from '../../src/extensions/rate-limiter/http/schemas.ts'
import { type LimitRule, parseLimitRule } from '../../src/extensions/rate-limiter/rules/limit-rule.ts'
import {
  type LimiterCommand,
  type LimiterEvent,
  LimiterMachine,
} from '../../src/extensions/rate-limiter/state/limiter-machine.ts'
import { compileSchema } from '../../src/gateway/http/validator-compiler.ts'
import { encodeBatch } from '../../src/protocol/records.ts'
import { visitEventBatch } from '../../src/state-machine/log-replay.ts'
import { messagePackCodec } from '../../src/state-machine/service/message-pack-codec.ts'
import type { ServiceContext } from '../../src/state-machine/service/service-machine.ts'
import { fakeServiceContext } from '../support/fakes/service-context.ts'
import type { Random } from './random.ts'
import { type FuzzTarget, invariant } from './target.ts'

const matchesCheckSchema = compileSchema(CHECK_REQUEST_SCHEMA)

const DOMAIN = 'd'
const NAMES = ['a', 'b', 'c']
const CHECKS_MAX = 30
const STEP_MS_MAX = 90_000
/** Long enough for the wall clock to catch up with the limiter's clock after any backward jumps. */
const CLOCK_AHEAD_MS_MAX = 24 * 3_600_000
const START_MS = 1_767_225_600_000

/** Valid and invalid field values for limits and checks. */
const WORDS = [
  ...NAMES,
  '',
  '*',
  'ann',
  '__proto__',
  '10s',
  '1m',
  '100ms',
  '1d',
  'day',
  'month',
  '0s',
  '-1s',
  'Europe/Berlin',
  'token_bucket',
  'gcra',
  'fixed_window',
  'sliding_log',
  'sliding_counter',
  'concurrency',
  'conservative',
  'penalty',
  'refund',
  'reset',
  'block',
  'release',
  'a@1',
]
const NUMBERS = [0, 1, 2, 5, 10, 60, 100, 300, 1_000, 1e9, 1e9 + 1, -1, 0.5, 1e300, Number.NaN]
const RULE_FIELDS = ['algorithm', 'limit', 'window', 'burst', 'zone', 'parts', 'rounding', 'lease', 'keys']
const MORE_RULE_FIELDS = ['match', 'shares', 'shadow', 'on_error', 'events', 'name']
const CHECK_FIELDS = ['name', 'key', 'cost', 'action', 'for', 'lease', 'priority', 'descriptor', 'levels']
/** One valid limit for each algorithm, so that most generated limits are valid. */
const ALGORITHMS = [
  { algorithm: 'token_bucket', limit: 10, window: '10s', burst: 20 },
  { algorithm: 'gcra', limit: 5, window: '1m', burst: 2 },
  { algorithm: 'fixed_window', limit: 10, window: '1m' },
  { algorithm: 'fixed_window', limit: 100, window: 'day', zone: 'Europe/Berlin' },
  { algorithm: 'sliding_log', limit: 3, window: '10s' },
  { algorithm: 'sliding_counter', limit: 1_000, window: '1m', parts: 12 },
  { algorithm: 'concurrency', limit: 2, lease: '10s' },
]

const ACTIONS = [
  { action: 'penalty' },
  { action: 'refund' },
  { action: 'reset' },
  { action: 'block', for: '10m' },
  { action: 'release', lease: 'a@1' },
]

/**
 * Fuzzes the rate limiter. Each request must get an error message or a result within range, and replaying the
 * log must restore the same state.
 */
export const limits: FuzzTarget = {
  name: 'limits',
  weight: 1,
  run(random, inputs) {
    const driver = new LimiterDriver(random)
    const history: unknown[] = []
    inputs.set('said', Buffer.alloc(0))
    const outcomes = new Set<string>()
    for (const name of NAMES) driver.submit({ ...random.pick(ALGORITHMS), name }, true)
    for (let step = 1 + random.below(12); step > 0; step--) {
      driver.advance(random.chance(0.1) ? -random.below(STEP_MS_MAX) : random.below(STEP_MS_MAX))
      const isRule = random.chance(0.3)
      const body = isRule ? ruleBody(random) : checkBody(random)
      history.push(body)
      inputs.set('said', Buffer.from(JSON.stringify(history)))
      outcomes.add(driver.submit(body, isRule))
    }
    driver.compareWithReplay()
    return [...outcomes].sort().join(', ')
  },
}

/** A rate limiter state machine with its log and clock. */
class LimiterDriver {
  readonly #random: Random
  readonly #machine = new LimiterMachine()
  readonly #log: LimiterEvent[] = []
  #context: ServiceContext = fakeServiceContext(START_MS)
  #clockWentBack = false

  constructor(random: Random) {
    this.#random = random
  }

  /** Moves the wall clock, backwards if `ms` is negative. The monotonic clock only advances. */
  advance(ms: number): void {
    const { wallMs, monotonicMs } = this.#context
    if (ms < 0) this.#clockWentBack = true
    this.#context = { ...this.#context, wallMs: wallMs + ms, monotonicMs: monotonicMs + Math.max(ms, 0) }
  }

  /** Parses and submits the body of a limit definition or a check. Returns an outcome label. */
  submit(body: object, isRule: boolean): string {
    if (isRule) {
      const rule = parseLimitRule(namedIn(body) ?? this.#random.pick(NAMES), body)
      if (typeof rule === 'string') return checkRejection(rule)
      this.#decide({ kind: 'set', domain: DOMAIN, rule })
      return `${rule.algorithm ?? 'bucket'} set`
    }
    if (!matchesCheckSchema(body)) return 'refused'
    const check = parseLimitCheck(body)
    if (typeof check === 'string') return checkRejection(check)
    const checks: LimitCheck[] = Array.from({ length: 1 + this.#random.below(CHECKS_MAX) }, () => check)
    for (const reply of this.#decide({ kind: 'check', domain: DOMAIN, checks }))
      if ('results' in reply) for (const result of reply.results) checkResult(result)
    return `${check.action.kind} done`
  }

  #decide(command: LimiterCommand) {
    const { events, replies = [] } = this.#machine.decide(command, 1, this.#context)
    for (const event of events) this.#machine.apply(event)
    this.#log.push(...events)
    return replies.map(({ reply }) => reply)
  }

  /**
   * Restores a replica from the encoded log or a checkpoint, and compares its replies with the original's.
   */
  compareWithReplay(): void {
    this.#decide({ kind: 'flush', domain: '' })
    const codec = messagePackCodec<LimiterEvent>()
    const events = this.#random.chance(0.5)
      ? this.#log
      : [...this.#machine.checkpoint()].filter((entry) => entry !== null)
    const replica = new LimiterMachine()
    if (events.length === 0) return
    const batch = encodeBatch({ records: events.map((event) => codec.encode(event)) })
    visitEventBatch(batch, codec, replica)
    const checks = NAMES.map((name): LimitCheck => {
      const target = { kind: 'levels', levels: [{ name, key: 'ann' }] } as const
      return { target, cost: 0, priority: null, action: { kind: 'check' } }
    })
    const query: LimiterCommand = { kind: 'check', domain: DOMAIN, checks }
    // After a backward clock jump, the original's clock runs slowly until the wall clock catches up.
    if (this.#clockWentBack) this.advance(CLOCK_AHEAD_MS_MAX)
    const [before, after] = [this.#machine, replica].map(
      (machine) => machine.decide(query, 1, this.#context).replies,
    )
    invariant(isDeepStrictEqual(before, after), 'replaying the log must restore the same state')
  }
}

function namedIn(body: unknown): string | null {
  const { name } = body as { readonly name?: unknown }
  return typeof name === 'string' ? name : null
}

function checkRejection(message: string): string {
  invariant(
    message.length > 10 && message.length < 500,
    'a rejection must have an error message of reasonable length',
  )
  return 'refused'
}

function checkResult(result: CheckResult): void {
  if ('error' in result) return
  const { rule, remaining, resetMs, retryAfterMs, allowed } = result
  if (rule === null) return
  const capacity = Math.max(rule.limit, (rule as LimitRule).burst ?? 0)
  invariant(remaining >= 0 && remaining <= capacity, `remaining is ${remaining}, outside 0 to ${capacity}`)
  invariant(resetMs >= 0 && Number.isFinite(resetMs), `invalid reset time: ${resetMs} ms`)
  invariant(
    retryAfterMs >= 0 && allowed === (retryAfterMs === 0),
    `allowed is ${allowed}, but the retry delay is ${retryAfterMs} ms`,
  )
}

function ruleBody(random: Random): object {
  const fields = random.chance(0.8) ? [] : [...RULE_FIELDS, ...MORE_RULE_FIELDS]
  return { ...random.pick(ALGORITHMS), ...randomFields(random, fields) }
}

function checkBody(random: Random): object {
  const known = { name: random.pick(NAMES), key: 'ann', cost: random.pick(NUMBERS.slice(0, 6)) }
  const acting = random.chance(0.4) ? { ...known, ...random.pick(ACTIONS) } : known
  return random.chance(0.8) ? acting : { ...known, ...randomFields(random, CHECK_FIELDS) }
}

function randomFields(random: Random, fields: readonly string[]): object {
  const few = fields.filter(() => random.chance(0.2))
  return Object.fromEntries(few.map((field) => [field, randomValue(random, 2)]))
}

function randomValue(random: Random, depth: number): unknown {
  if (depth > 0 && random.chance(0.3)) {
    const inner = Array.from({ length: random.below(3) }, () => randomValue(random, depth - 1))
    return random.chance(0.5) ? inner : Object.fromEntries(inner.map((value) => [random.pick(WORDS), value]))
  }
  return random.chance(0.5) ? random.pick(WORDS) : random.pick([...NUMBERS, true, null])
}
