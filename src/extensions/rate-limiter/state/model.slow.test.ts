import { describe, expect, it } from 'vitest'
import { LimitModel } from '../../../../test/support/checkers/rate-limit-model.ts'
import {
  callCommand,
  type LimitEndpoint,
  limitEndpoints,
  type Outcome,
} from '../../../../test/support/clients/rate-limit-endpoints.ts'
import { seededRandom } from '../../../../test/support/data/seeded-random.ts'
import { LimiterFixture } from '../../../../test/support/fixtures/limiter-fixture.ts'
import { promisesSettled } from '../../../../test/support/runtime/wait.ts'
import type { LimitDefinition } from '../../../base/rate/limit-definition.ts'
import { LimitChecker } from '../local/limit-checker.ts'
import { throttleCommand } from '../resp/resp-commands.ts'

const PERIOD_MS = 6_000
const window = '6s'
const DEFINITIONS: readonly LimitDefinition[] = [
  { algorithm: 'token_bucket', limit: 70, window },
  { algorithm: 'token_bucket', limit: 101, window, burst: 250 },
  { algorithm: 'gcra', limit: 13, window },
  { algorithm: 'gcra', limit: 90, window, burst: 60 },
  { algorithm: 'fixed_window', limit: 100, window },
  { algorithm: 'sliding_log', limit: 1, window },
  { algorithm: 'sliding_log', limit: 10, window },
  { algorithm: 'sliding_counter', limit: 200, window },
  { algorithm: 'sliding_counter', limit: 1_000, window },
  { algorithm: 'sliding_counter', limit: 300, window, parts: 12, rounding: 'conservative' },
  { algorithm: 'concurrency', limit: 20, lease: window },
]
const STEP_COUNT = 100

/**
 * A randomized test setup: a rate limit, the reference model that it is compared with, and a broker that is
 * not the leader.
 */
class Trial {
  readonly fixture = new LimiterFixture()
  readonly endpoints = limitEndpoints(new LimitChecker(this.fixture.port()))
  readonly model: LimitModel
  readonly counts = { allowed: 0, rejected: 0 }
  readonly #definition: LimitDefinition
  readonly random: (end: number) => number

  constructor(definition: LimitDefinition, seed: number, mode = 'strict') {
    const random = seededRandom(seed)
    this.random = (end) => Math.floor(random() * end)
    this.#definition = definition
    this.model = new LimitModel(definition, PERIOD_MS)
    this.fixture.set({ api: { ...definition, mode, match: { user: '*' } } })
  }

  get nowMs(): number {
    return this.fixture.environment.wallMs()
  }

  /**
   * Advances the clock by a random amount, sends a random request, and compares the response with the model.
   */
  async step(endpoint: LimitEndpoint): Promise<void> {
    const { model, random } = this
    const { algorithm } = this.#definition
    this.fixture.environment.advance(
      [0, random(300), random(900), random(20) === 0 ? PERIOD_MS : 1][random(4)]!,
    )
    const sizes = [0, 1, 1 + random(model.size / 3), 1 + random(model.size / 3), random(2 * model.size + 1)]
    const cost = Math.max(sizes[random(sizes.length)]!, endpoint.needsCost ? 1 : 0)
    const [usedMin, usedMax] = model.used(this.nowMs)
    // Slots are released by lease, and an exact sliding window does not keep the times of its debt.
    const isRefundExact =
      algorithm !== 'concurrency' && (usedMax <= model.size || !algorithm!.startsWith('sliding'))
    const action = random(20)
    let outcome: Outcome
    if (action === 0 && endpoint.reset) {
      outcome = await endpoint.reset('ann')
      model.reset()
    } else if (action < 3 && endpoint.refund && isRefundExact) {
      outcome = await endpoint.refund('ann', cost)
      model.charge(-cost, this.nowMs)
    } else {
      outcome = await endpoint.check('ann', cost)
      const possible = [usedMin + cost <= model.size, usedMax + cost <= model.size]
      if (!possible.includes(outcome.allowed))
        expect.fail(`${endpoint.name}: allowed is ${outcome.allowed} for cost ${cost} with ${usedMin} used`)
      if (outcome.allowed || (endpoint.chargesRejected && algorithm !== 'concurrency'))
        model.charge(cost, this.nowMs)
      if (cost > 0) this.counts[outcome.allowed ? 'allowed' : 'rejected']++
    }
    const [remainingMax, remainingMin] = model.used(this.nowMs).map((used) => Math.max(0, model.size - used))
    if (!(outcome.remaining >= remainingMin! && outcome.remaining <= remainingMax!))
      expect.fail(`${endpoint.name}: ${outcome.remaining} remaining, not ${remainingMin} to ${remainingMax}`)
  }
}

const ENDPOINT_COUNT = new Trial(DEFINITIONS[0]!, 0).endpoints.length

describe.each(DEFINITIONS)('%j', (definition) => {
  it('matches the reference model on every endpoint', async () => {
    for (let index = 0; index < ENDPOINT_COUNT; index++) {
      const trial = new Trial(definition, index)
      for (let step = 0; step < STEP_COUNT; step++) await trial.step(trial.endpoints[index]!)
      expect(await trial.fixture.request({ kind: 'list', domain: 'default', name: 'api' })).toMatchObject({
        limits: [{ counts: trial.counts }],
      })
      expect(Math.min(trial.counts.allowed, trial.counts.rejected)).toBeGreaterThan(0)
    }
  })

  it('shares one quota between all endpoints, and keeps it through failovers', async () => {
    const trial = new Trial(definition, 100)
    for (let step = 1; step <= 3 * STEP_COUNT; step++) {
      await trial.step(trial.endpoints[trial.random(ENDPOINT_COUNT)]!)
      if (step % 10 !== 0) continue
      trial.fixture.environment.advance(1_000)
      if (step % 30 === 0) trial.fixture.compactLog()
      trial.fixture.replaceLeader()
    }
  })

  // One broker that decides locally must stay within the limit, and may reject some checks that would fit.
  it.each(definition.lease === undefined ? ['leased', 'eventual'] : [])(
    'allows most of the limit and no more in %s mode',
    async (mode) => {
      const trial = new Trial(definition, 200, mode)
      const { model, random, endpoints } = trial
      const ideal = new LimitModel(definition, PERIOD_MS)
      // The leader decides until the broker has the rules. Its decisions would count as those of a second
      // broker.
      await endpoints[0]!.check('ann', 0)
      const totals = { actual: 0, ideal: 0 }
      for (let step = 0; step < 6 * STEP_COUNT; step++) {
        trial.fixture.environment.advance(random(50))
        await promisesSettled()
        const endpoint = endpoints[random(ENDPOINT_COUNT)]!
        const cost = 1 + random(definition.limit / 50)
        if (endpoint.chargesRejected) continue
        if (ideal.used(trial.nowMs)[1] + cost <= ideal.size) {
          ideal.charge(cost, trial.nowMs)
          totals.ideal += cost
        }
        if (!(await endpoint.check('ann', cost)).allowed) continue
        expect(model.used(trial.nowMs)[0] + cost, endpoint.name).toBeLessThanOrEqual(model.size)
        model.charge(cost, trial.nowMs)
        totals.actual += cost
      }
      expect(totals.actual).toBeGreaterThan(0.85 * totals.ideal)
    },
  )
})

it.each(DEFINITIONS.filter(({ algorithm }) => algorithm === 'token_bucket' || algorithm === 'gcra'))(
  'CL.THROTTLE matches the reference model for %j',
  async (definition) => {
    const trial = new Trial(definition, 300)
    const command = throttleCommand(trial.fixture.port())
    const check = (key: string, cost: number) =>
      callCommand(command, key, trial.model.size - 1, definition.limit, PERIOD_MS / 1_000, cost)
    // The first call creates the limit that stores the usage, and gets its reply from a timer.
    const first = check('ann', 0)
    await promisesSettled()
    trial.fixture.environment.advance(0)
    await first
    for (let step = 0; step < STEP_COUNT; step++) await trial.step({ name: 'CL.THROTTLE', check })
  },
)
