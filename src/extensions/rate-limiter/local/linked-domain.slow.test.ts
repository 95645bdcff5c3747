import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { worstExcess } from '../../../../test/support/checkers/rate-limit-overshoot.ts'
import { limitEndpoints } from '../../../../test/support/clients/rate-limit-endpoints.ts'
import { seededRandom } from '../../../../test/support/data/seeded-random.ts'
import { httpRequest } from '../../../../test/support/fakes/http-request.ts'
import { LimiterFixture } from '../../../../test/support/fixtures/limiter-fixture.ts'
import { promisesSettled } from '../../../../test/support/runtime/wait.ts'
import { SlidingLogMeter } from '../../../base/rate/sliding-log-meter.ts'
import { sleep } from '../../../base/timing.ts'
import type { LinkedResource } from '../../../state-machine/service/linked-resource.ts'
import { emptyCheckStats } from '../checks/check-stats.ts'
import { type LimitCheck, parseLimitCheck, simpleCheck } from '../checks/limit-check.ts'
import { homeRoutes } from '../http/home-routes.ts'
import { type LimitRule, parseLimitRule } from '../rules/limit-rule.ts'
import { LimitChecker } from './limit-checker.ts'
import { splitReports } from './linked-domain.ts'
import type { CheckBatchResult } from './send-checks.ts'

const ROUND_TRIP_MS = 100
const STEP_MS = 5
const CHECK = simpleCheck('api', 'ann', 1)

/** A home cluster, and the brokers of another region that reach its routes through a slow network. */
class Regions {
  readonly fixture = new LimiterFixture()
  readonly environment = this.fixture.environment
  readonly home: LimitChecker
  readonly rule: LimitRule
  isPartitioned = false
  /** Changes each response of the home. */
  corrupt = (body: unknown) => body
  readonly #routes

  constructor(definition: object) {
    this.rule = parseLimitRule('api', definition) as LimitRule
    this.fixture.set({ api: definition })
    const port = Object.assign(this.fixture.port(), { isLeaderFor: () => true })
    port.links = { delegated: new Map(), lineage: () => ['home'] }
    this.home = new LimitChecker(port)
    this.#routes = homeRoutes(port, this.home)
  }

  async call(path: string, body: object, user = 'link') {
    const response = await this.#routes
      .find((route) => route.path.endsWith(path.split('/').at(-1)!))!
      .handle(
        httpRequest({
          parameters: { domain: 'default' },
          principal: { name: user, scope: null },
          body: JSON.parse(JSON.stringify({ ...body, cluster: 'home' })),
        }),
      )
    return { status: response.status, body: JSON.parse(String(response.body)) }
  }

  /** Starts a broker in the other region. */
  broker(): LimitChecker {
    const { environment } = this
    const resource: LinkedResource = {
      link: 'eu',
      name: 'default',
      user: 'owner',
      closed: new AbortController().signal,
      report() {},
      post: async ({ path, body, schema, timeoutMs }) => {
        await sleep(environment, ROUND_TRIP_MS / 2)
        const response = this.isPartitioned ? null : this.corrupt((await this.call(path, body)).body)
        await sleep(environment, this.isPartitioned ? timeoutMs : ROUND_TRIP_MS / 2)
        return schema(response) ? { body: response } : { failure: 'timeout' }
      },
    }
    const port = this.fixture.port(0, () => true)
    port.links = { delegated: new Map([['default', resource]]), lineage: () => ['other'] }
    const limits = new LimitChecker(port)
    const refresh = () => {
      limits.linkedDomain(resource).refresh()
      environment.setTimer(250, refresh)
    }
    refresh()
    return limits
  }

  async pass(ms: number, onStep = () => {}): Promise<void> {
    for (let passed = 0; passed < ms; passed += STEP_MS) {
      onStep()
      await promisesSettled()
      this.environment.advance(STEP_MS)
      await promisesSettled()
    }
  }

  async done<Result>(work: Promise<Result>): Promise<Result> {
    let isDone = false
    void work.finally(() => (isDone = true)).catch(() => {})
    while (!isDone) await this.pass(STEP_MS)
    return work
  }

  /** Sends `perSecond` checks of one key to random brokers. Counts those that waited for the other region. */
  async load(brokers: readonly LimitChecker[], perSecond: number, ms: number) {
    const { environment } = this
    const outcome = { allowedTimes: [] as number[], checkCount: 0, slowCount: 0 }
    const send = async (broker: LimitChecker) => {
      const startMs = environment.wallMs()
      const { results, nowMs } = (await broker.check('default', [CHECK], null)) as CheckBatchResult
      const isSlow = environment.wallMs() - startMs >= ROUND_TRIP_MS
      outcome.checkCount++
      outcome.slowCount += Number(isSlow)
      if (results[0]!.allowed) outcome.allowedTimes.push(isSlow && nowMs > 0 ? nowMs : startMs)
    }
    let due = 0
    await this.pass(ms, () => {
      for (due += (perSecond * STEP_MS) / 1_000; due >= 1; due--)
        void send(brokers[Math.floor(environment.random() * brokers.length)]!)
    })
    return outcome
  }
}

const DEFINITIONS = [
  { algorithm: 'token_bucket', limit: 300, window: '1s' },
  { algorithm: 'sliding_log', limit: 200, window: '3s' },
  { algorithm: 'sliding_counter', limit: 600, window: '3s', rounding: 'conservative' },
  { algorithm: 'fixed_window', limit: 600, window: '3s' },
]

describe.each(DEFINITIONS)('two regions, 100 ms apart, with %j', (definition) => {
  const perSecond = definition.limit / Number.parseInt(definition.window, 10)
  // A grant ends with its fixed window, so the checks of the next round trips go to the home.
  const slowShareMax = definition.algorithm === 'fixed_window' ? 0.12 : 0.01

  async function start(mode: string, more = {}) {
    const regions = new Regions({ ...definition, mode, ...more })
    const remote = [regions.broker(), regions.broker()]
    await regions.pass(200)
    return { regions, remote, all: [regions.home, ...remote] }
  }

  it.each(['leased', 'eventual'])('allow everything locally at half of a %s limit', async (mode) => {
    const { regions, remote } = await start(mode)
    await regions.load(remote, perSecond / 2, 1_000)
    const { allowedTimes, checkCount, slowCount } = await regions.load(remote, perSecond / 2, 9_000)
    expect(allowedTimes.length).toBe(checkCount)
    expect(slowCount / checkCount).toBeLessThan(mode === 'leased' ? slowShareMax : 0.001)
  })

  it('never exceed a leased limit under overload, nor in a partition with on_error: deny', async () => {
    const { regions, remote, all } = await start('leased', { on_error: 'deny' })
    const before = await regions.load(all, 5 * perSecond, 9_000)
    expect(before.allowedTimes.length).toBeGreaterThan(0.8 * 9 * perSecond)
    expect(before.slowCount / before.checkCount).toBeLessThan(0.1)
    regions.isPartitioned = true
    const during = await regions.load(all, 5 * perSecond, 4_000)
    const isolated = await regions.load(remote, perSecond, 500)
    expect([isolated.allowedTimes.length, isolated.slowCount]).toEqual([0, 0])
    regions.isPartitioned = false
    const after = await regions.load(remote, 5 * perSecond, 7_000)
    expect(after.allowedTimes.length).toBeGreaterThan(2 * perSecond)
    const allowedTimes = [before, during, after].flatMap((phase) => phase.allowedTimes)
    expect(worstExcess(regions.rule, allowedTimes)).toBeLessThanOrEqual(0)
  })

  it('exceed an eventual limit by at most the checks of one sync interval and two round trips', async () => {
    const { regions, all } = await start('eventual')
    const { allowedTimes, slowCount } = await regions.load(all, 5 * perSecond, 9_000)
    expect(slowCount).toBe(0)
    expect(allowedTimes.length).toBeGreaterThan(0.9 * 9 * perSecond)
    expect(worstExcess(regions.rule, allowedTimes)).toBeLessThanOrEqual(
      (5 * perSecond * (100 + 2 * ROUND_TRIP_MS)) / 1_000,
    )
  })

  it('let each isolated broker allow an eventual limit once', async () => {
    const { regions, remote } = await start('eventual', { on_error: 'deny' })
    regions.isPartitioned = true
    const { allowedTimes, slowCount } = await regions.load([remote[0]!], 5 * perSecond, 6_000)
    expect(slowCount).toBe(0)
    expect(allowedTimes.length).toBeGreaterThan(5 * perSecond)
    // The broker's estimate of the home's clock is half a round trip behind, which shifts its fixed windows.
    expect(
      worstExcess(
        regions.rule,
        allowedTimes.map((ms) => ms - ROUND_TRIP_MS / 2),
      ),
    ).toBeLessThanOrEqual(0)
  })
})

it('forwards strict checks and other actions to the home, from every endpoint', async () => {
  const regions = new Regions({ limit: 10, window: '1d', match: { user: '*' } })
  const [atHome] = limitEndpoints(regions.home)
  for (const { name: key, check, refund } of limitEndpoints(regions.broker())) {
    await regions.done(atHome!.check(key, 3))
    expect(await regions.done(check(key, 5)), key).toMatchObject({ allowed: true, remaining: 2 })
    if (refund) expect(await regions.done(refund(key, 1)), key).toMatchObject({ remaining: 3 })
    expect(await regions.done(check(key, 11)), key).toMatchObject({ allowed: false })
  }
})

it('keeps the order of results when many checks share requests, and releases a concurrency lease', async () => {
  const regions = new Regions({ algorithm: 'concurrency', limit: 1, lease: '1h' })
  const broker = regions.broker()
  const check = async (one: LimitCheck) =>
    ((await broker.check('default', [one], null)) as CheckBatchResult).results[0]!
  const checks = Array.from({ length: 2_500 }, (_, index) => simpleCheck('api', `${index >> 1}`, 1))
  const results = await regions.done(Promise.all([...checks, simpleCheck('api', 'k', -1)].map(check)))
  expect(results.pop()).toMatchObject({ isInvalid: true })
  expect(results.map(({ allowed }) => allowed)).toEqual(checks.map((_, index) => index % 2 === 0))
  const [{ lease }] = (results[0] as { leases: unknown }).leases as [{ lease: number }]
  const release = parseLimitCheck({ name: 'api', key: '0', action: 'release', lease: `api@${lease}` })
  expect(await regions.done(check(release as LimitCheck))).toMatchObject({ remaining: 1 })
})

it("counts a repeated report once, and keeps one user from using or evicting another's session", async () => {
  const regions = new Regions({ limit: 100, window: '1d', mode: 'eventual' })
  const report = {
    mode: 'eventual',
    limit: 'api',
    key: 'ann',
    stats: emptyCheckStats(),
    used: 10,
    windowEndMs: null,
  }
  const sync = (user: string, sessionId: string, sequence: number, keys: object[]) =>
    regions.call('sync', { sessionId, sequence, version: null, keys }, user)
  await sync('mallory', 's', 1_000, [])
  await sync('link', 's', 1, [report])
  for (let index = 0; index < 11_000; index++) await sync('mallory', `${index}`, 1, [])
  await sync('link', 's', 1, [report])
  expect((await sync('link', 's', 2, [{ ...report, used: -10 }])).status).toBe(400)
  expect(await regions.home.check('default', [CHECK], null)).toMatchObject({ results: [{ remaining: 89 }] })
})

it.each(DEFINITIONS)('survives a home that corrupts its responses: %j', async (definition) => {
  const random = seededRandom(1)
  const values = [null, -1, 0, 0.5, 1e300, 2 ** 42, '', 'x', [], {}, [1e300, -1e300], Array(203).fill(5)]
  const corrupt = (value: unknown): unknown => {
    if (random() < 0.04) return values[Math.floor(random() * values.length)]
    if (typeof value !== 'object' || value === null) return value
    return Array.isArray(value)
      ? value.map(corrupt)
      : Object.fromEntries(Object.entries(value).map(([key, one]) => [key, corrupt(one)]))
  }
  for (const mode of ['leased', 'eventual']) {
    const regions = new Regions({ ...definition, mode })
    regions.corrupt = corrupt
    const { checkCount } = await regions.load([regions.broker(), regions.broker()], 50, 20_000)
    expect(checkCount).toBeGreaterThan(950)
  }
})

it('charges a key once for a report, however many grants the report lists', async () => {
  const regions = new Regions({ limit: 256, window: '1h', algorithm: 'sliding_log' })
  const charge = vi.spyOn(SlidingLogMeter.prototype, 'charge')
  onTestFinished(() => charge.mockRestore())
  const finishedGrants = Array.from({ length: 200 }, (_, id) => ({ id, used: 1 }))
  const report = { mode: 'leased', limit: 'api', key: 'ann', stats: emptyCheckStats(), finishedGrants }
  const keys = [{ ...report, heldUnits: 0, requestedUnits: 0 }]
  await regions.call('sync', { sessionId: 's', sequence: 1, version: null, keys })
  expect(charge).toHaveBeenCalledTimes(1)
  expect(await regions.home.check('default', [CHECK], null)).toMatchObject({ results: [{ remaining: 55 }] })
})

it.each([
  [1_000, 0, 3],
  [48, 1_000, 3],
  [50, 0, 4_500],
])(
  'rejects %i reports with %i grants and %i key characters each in one request, and accepts them as a link splits them',
  async (length, grantCount, keyLength) => {
    const regions = new Regions({ limit: 256, window: '1h', mode: 'leased' })
    const finishedGrants = Array(grantCount).fill({ id: 1, used: 1 })
    const report = {
      limit: 'api',
      key: 'k'.repeat(keyLength),
      stats: emptyCheckStats(),
      heldUnits: 0,
      requestedUnits: 0,
    }
    const reports = Array(length).fill({ ...report, mode: 'leased', finishedGrants })
    const statusOf = async (keys: readonly object[]) =>
      (await regions.call('sync', { sessionId: 's', sequence: 1, version: null, keys })).status
    expect(await statusOf(reports)).toBe(400)
    const parts = splitReports(reports)
    expect(parts.flat()).toHaveLength(length)
    for (const keys of parts) expect(await statusOf(keys)).toBe(200)
  },
)
