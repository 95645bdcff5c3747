import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../../test/support/data/seeded-random.ts'
import {
  type BreakerPermit,
  type BreakerTransition,
  CircuitBreaker,
  type CircuitBreakerSettings,
} from './circuit-breaker.ts'

/**
 * The period between two state transitions of the model. A request belongs to the phase in which it started.
 */
interface Phase {
  readonly state: 'closed' | 'open' | 'half_open'
  readonly endsMs: number
  /** Whether the breaker has closed again after an outage. */
  readonly isRecovered: boolean
}

/** Reference circuit breaker that stores all outcomes of a phase in a string and recounts them every time. */
class Model {
  phase: Phase = { state: 'closed', endsMs: Number.POSITIVE_INFINITY, isRecovered: false }
  outcomes = ''
  failedProbes = 0
  readonly settings: Required<CircuitBreakerSettings>

  constructor(settings: Required<CircuitBreakerSettings>) {
    this.settings = settings
  }

  capacity(inFlight: number, inFlightMax: number, nowMs: number): number {
    const { state, endsMs, isRecovered } = this.phase
    if (state === 'half_open') return 0
    if (state === 'open') return nowMs >= endsMs && inFlight < inFlightMax ? 1 : 0
    const allowed = isRecovered ? 1 + this.outcomes.replaceAll('-', '').length : inFlightMax
    return Math.max(0, Math.min(allowed, inFlightMax) - inFlight)
  }

  began(): Phase {
    if (this.phase.state === 'open') this.#enter('half_open')
    return this.phase
  }

  ended(startPhase: Phase, isSuccess: boolean, nowMs: number): BreakerTransition | null {
    const { min_requests: min, window, failure_ratio: ratio, open_ms: openMs } = this.settings
    if (startPhase !== this.phase) return null
    if (this.phase.state === 'half_open') {
      this.failedProbes = isSuccess ? 0 : this.failedProbes + 1
      if (isSuccess) this.#enter('closed')
    } else {
      this.outcomes += isSuccess ? '+' : '-'
      const last = this.outcomes.slice(-window)
      const enough = Math.min(min, window)
      const isFailing =
        this.outcomes.endsWith('-'.repeat(enough)) ||
        (last.length >= enough && last.split('-').length - 1 >= ratio * last.length)
      if (isSuccess || !isFailing) return null
    }
    if (isSuccess) return 'closed'
    this.#enter('open', nowMs + openMs * Math.min(10, 2 ** this.failedProbes))
    return 'opened'
  }

  #enter(state: Phase['state'], endsMs = Number.POSITIVE_INFINITY): void {
    this.phase = { state, endsMs, isRecovered: true }
    this.outcomes = ''
  }
}

/**
 * Compares a circuit breaker with the model over random operations. Returns the transitions that occurred.
 */
// biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
function simulate(seed: number): Set<BreakerTransition> {
  const random = seededRandom(seed)
  const below = (end: number): number => Math.floor(random() * end)
  const settings = {
    failure_ratio: (1 + below(4)) / 4,
    window: 1 + below(8),
    min_requests: 1 + below(5),
    open_ms: 100,
  }
  const breaker = new CircuitBreaker(settings)
  const model = new Model(settings)
  const inFlightMax = 1 + below(6)
  const failureShare = random()
  const inFlight: { readonly begun: BreakerPermit; readonly phase: Phase }[] = []
  const seen = new Set<BreakerTransition>()
  let nowMs = below(1_000)
  let consecutiveFailures = 0
  for (let step = 0; step < 30; step++) {
    if (random() < 0.2) nowMs += below(300)
    const capacity = breaker.availablePermits(inFlight.length, inFlightMax, nowMs)
    const isSame =
      capacity === model.capacity(inFlight.length, inFlightMax, nowMs) && breaker.state === model.phase.state
    if (!isSame || breaker.nextProbeMs() !== model.phase.endsMs)
      expect.fail(`seed ${seed}: state differs from the model at step ${step}`)
    if (capacity > 0 && random() < 0.6) {
      inFlight.push({ begun: breaker.acquire(), phase: model.began() })
      const probes = inFlight.filter(({ phase }) => phase.state === 'half_open' && phase === model.phase)
      if (probes.length > 1) expect.fail(`seed ${seed}: two probes are in flight at step ${step}`)
    } else if (inFlight.length > 0) {
      const [{ begun, phase }] = inFlight.splice(below(inFlight.length), 1) as [(typeof inFlight)[0]]
      const isSuccess = random() >= failureShare
      if (phase === model.phase) consecutiveFailures = isSuccess ? 0 : consecutiveFailures + 1
      const transition = isSuccess ? breaker.recordSuccess(begun) : breaker.recordFailure(begun, nowMs)
      if (transition !== model.ended(phase, isSuccess, nowMs))
        expect.fail(`seed ${seed}: transition differs from the model at step ${step}`)
      if (transition !== null) {
        seen.add(transition)
        consecutiveFailures = 0
      }
      if (consecutiveFailures >= settings.min_requests)
        expect.fail(`seed ${seed}: breaker failed to open at step ${step}`)
    }
  }
  return seen
}

describe('a circuit breaker', () => {
  it('matches the model in 100,000 random runs, with one probe at a time', () => {
    let closed = 0
    for (let seed = 0; seed < 100_000; seed++) if (simulate(seed).has('closed')) closed++
    expect(closed).toBeGreaterThan(10_000)
  })

  it('opens after 10 consecutive failures, or when half of the last 20 requests failed', () => {
    const failing = new CircuitBreaker({})
    for (let count = 1; count < 10; count++) expect(failing.recordFailure(failing.acquire(), 0)).toBeNull()
    expect(failing.recordFailure(failing.acquire(), 5)).toBe('opened')
    expect(failing.availablePermits(0, 50, 30_004)).toBe(0)
    expect(failing.nextProbeMs()).toBe(30_005)

    const mixed = new CircuitBreaker({})
    for (let count = 0; count < 100; count++) mixed.recordSuccess(mixed.acquire())
    for (let count = 1; count < 10; count++) {
      expect(mixed.recordFailure(mixed.acquire(), 0)).toBeNull()
      expect(mixed.recordSuccess(mixed.acquire())).toBeNull()
    }
    expect(mixed.recordFailure(mixed.acquire(), 0)).toBe('opened')
  })

  it('doubles its open time after each failed probe, up to ten times the initial value', () => {
    const breaker = new CircuitBreaker({ min_requests: 1, open_ms: 100 })
    breaker.recordFailure(breaker.acquire(), 0)
    const pauses: number[] = []
    for (let probe = 0; probe < 6; probe++) {
      const nowMs = breaker.nextProbeMs()
      expect(breaker.availablePermits(0, 5, nowMs)).toBe(1)
      const request = breaker.acquire()
      expect([breaker.state, breaker.availablePermits(1, 5, nowMs)]).toEqual(['half_open', 0])
      expect(breaker.recordFailure(request, nowMs)).toBe('opened')
      pauses.push(breaker.nextProbeMs() - nowMs)
    }
    expect(pauses).toEqual([200, 400, 800, 1_000, 1_000, 1_000])
  })

  it('ramps up concurrency after an outage', () => {
    const breaker = new CircuitBreaker({ min_requests: 1, open_ms: 100 })
    expect(breaker.availablePermits(0, 20, 0)).toBe(20)
    breaker.recordFailure(breaker.acquire(), 0)
    expect(breaker.recordSuccess(breaker.acquire())).toBe('closed')
    const rounds = [0, 1, 2, 3, 4, 5].map(() => {
      const requests = Array.from({ length: breaker.availablePermits(0, 20, 100) }, () => breaker.acquire())
      for (const request of requests) breaker.recordSuccess(request)
      return requests.length
    })
    expect(rounds).toEqual([1, 2, 4, 8, 16, 20])
  })

  it('ignores the outcomes of requests that started before it opened', () => {
    const breaker = new CircuitBreaker({ min_requests: 1, open_ms: 100 })
    const first = breaker.acquire()
    const second = breaker.acquire()
    const third = breaker.acquire()
    const fourth = breaker.acquire()
    expect(breaker.recordFailure(first, 0)).toBe('opened')
    expect(breaker.recordSuccess(second)).toBeNull()
    expect(breaker.state).toBe('open')
    expect(breaker.availablePermits(2, 5, 100)).toBe(1)
    const probe = breaker.acquire()
    expect(breaker.recordFailure(third, 100)).toBeNull()
    expect(breaker.recordSuccess(probe)).toBe('closed')
    expect(breaker.recordFailure(fourth, 100)).toBeNull()
    expect(breaker.state).toBe('closed')
  })
})
