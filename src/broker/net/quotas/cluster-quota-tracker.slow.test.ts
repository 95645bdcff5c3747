import { describe, expect, it } from 'vitest'
import { ManualEnvironment } from '../../../base/environment.ts'
import { ANONYMOUS } from '../../../model/security/access-control.ts'
import type { ConnectionInfo, RequestContext } from '../handler.ts'
import { ClientQuotas } from './client-quotas.ts'
import type { QuotaUsageReport } from './cluster-quota-tracker.ts'
import { encodeQuotaEntity } from './quota-entity.ts'

const WINDOWS = { burstSeconds: 11, windowSeconds: 1, mutationBurstSeconds: 11 }
const QUOTA = 1_000_000
const REQUEST_BYTES = 10_000

/** The outcome of sending a message over the simulated network. */
type Delivery = 'arrives' | 'dropped' | 'duplicated'

/** Simulated brokers that exchange quota usage reports with 1 ms of latency. */
class QuotaCluster {
  readonly environment = new ManualEnvironment()
  readonly table = new Map([
    [
      encodeQuotaEntity(new Map([['client-id', 'c']])),
      new Map([['cluster_producer_byte_rate', String(QUOTA)]]),
    ],
  ])
  readonly brokers: ClientQuotas[] = []
  /** The quota usage reports sent between the simulated brokers, as `from>to`. */
  readonly messages: string[] = []
  deliveryOf: (from: number, to: number) => Delivery = () => 'arrives'

  constructor(count = 3) {
    for (let node = 0; node < count; node++) this.brokers.push(this.start(node))
  }

  start(node: number): ClientQuotas {
    const send = (to: number, report: QuotaUsageReport) => this.#deliver(node, to, report)
    const nodes = [0, 1, 2].filter((other) => other !== node)
    return new ClientQuotas(this.table, WINDOWS, this.environment, { nodes, sendReport: send })
  }

  #deliver(from: number, to: number, report: QuotaUsageReport): Promise<void> {
    this.messages.push(`${from}>${to}`)
    const delivery = this.deliveryOf(from, to)
    return new Promise((resolve, reject) => {
      this.environment.setTimer(1, () => {
        if (delivery === 'dropped') return reject(new Error(delivery))
        this.brokers[to]!.cluster.applyReport(from, structuredClone(report))
        if (delivery === 'duplicated') this.brokers[to]!.cluster.applyReport(from, structuredClone(report))
        resolve()
      })
    })
  }

  /** Produces `seconds` worth of quota and returns the throttle time in ms. */
  produce(node: number, seconds: number): number {
    return this.brokers[node]!.recordAndGetThrottleMs(requestOf(), 'Produce', seconds * QUOTA)
  }

  /** The client's current throttle time on each broker. */
  get throttleTimesMs(): number[] {
    return this.brokers.map((_broker, node) => this.produce(node, 0))
  }

  async advance(ms: number, onTick: (nowMs: number) => void = () => {}): Promise<void> {
    const endMs = this.environment.monotonicMs() + ms
    while (this.environment.monotonicMs() < endMs) {
      onTick(this.environment.monotonicMs())
      this.environment.advance(1)
      for (let turn = 0; turn < 3; turn++) await Promise.resolve()
    }
  }

  /**
   * Produces to each broker at the given rate (bytes/s), obeying throttle times. Returns the amount that each
   * broker accepted, in seconds of quota.
   */
  async load(seconds: number, rates: readonly number[]): Promise<number[]> {
    const request = requestOf()
    const accepted = rates.map(() => 0)
    const nextMs = rates.map(() => this.environment.monotonicMs())
    await this.advance(seconds * 1000, (nowMs) => {
      for (const [node, perSecond] of rates.entries())
        while (perSecond > 0 && nextMs[node]! <= nowMs) {
          const throttleMs = this.brokers[node]!.recordAndGetThrottleMs(request, 'Produce', REQUEST_BYTES)
          accepted[node]! += REQUEST_BYTES / QUOTA
          nextMs[node] = Math.max(nextMs[node]! + (REQUEST_BYTES / perSecond) * 1000, nowMs + throttleMs)
        }
    })
    return accepted
  }
}

function requestOf(clientId = 'c'): RequestContext {
  return { clientId, connection: { principal: ANONYMOUS } as ConnectionInfo } as RequestContext
}

const sum = (numbers: readonly number[]) => numbers.reduce((total, number) => total + number, 0)

/** Allows for the 1 ms of network latency, which receivers do not account for. */
const nearly = (ms: number): number => expect.closeTo(ms, -1)

describe('a cluster-wide quota', () => {
  it.each([
    [[0.8, 0.15, 0.05], 60],
    [[1.6, 0.3, 0.1], 61.07],
    [[8, 1.5, 0.5], 61.22],
    [[8, 2, 0], 61.16],
    [[10, 0, 0], 61],
    [[5, 5, 5], 61.14],
  ])('limits total throughput for the load distribution %j', async (shares, seconds) => {
    const fixture = new QuotaCluster()
    const accepted = await fixture.load(
      60,
      shares.map((share) => share * QUOTA),
    )
    expect(sum(accepted)).toBeCloseTo(seconds, 6)
    // The second minute has no initial burst allowance.
    const later = await fixture.load(
      60,
      shares.map((share) => share * QUOTA),
    )
    expect(sum(later)).toBeGreaterThan(59.8)
    expect(sum(later)).toBeLessThan(60.2)
  })

  it('propagates usage to all brokers within 200 ms', async () => {
    const fixture = new QuotaCluster()
    expect(fixture.produce(0, 3)).toBe(2000)
    await fixture.advance(202)
    expect(fixture.throttleTimesMs).toEqual([1798, nearly(1798), nearly(1798)])
    expect([fixture.produce(1, 0.5), fixture.produce(2, 0.25)]).toEqual([nearly(2298), nearly(2048)])
    await fixture.advance(202)
    expect(fixture.throttleTimesMs).toEqual(Array(3).fill(nearly(2346)))
  })

  it('tolerates duplicated and dropped usage reports', async () => {
    const fixture = new QuotaCluster()
    fixture.produce(0, 1)
    await fixture.advance(202)
    fixture.deliveryOf = (_from, to) => (to === 1 ? 'dropped' : 'duplicated')
    fixture.produce(0, 1)
    await fixture.advance(202)
    expect(fixture.throttleTimesMs).toEqual([596, 0, nearly(596)])
    fixture.deliveryOf = () => 'duplicated'
    await fixture.advance(200)
    expect(fixture.throttleTimesMs).toEqual(Array(3).fill(nearly(396)))
  })

  it('resynchronizes usage with a restarted broker in both directions', async () => {
    const fixture = new QuotaCluster()
    fixture.produce(1, 2)
    await fixture.advance(202)
    fixture.produce(0, 3)
    await fixture.advance(202)
    fixture.brokers[1] = fixture.start(1)
    expect(fixture.throttleTimesMs[1]).toBe(0)
    fixture.produce(0, 1)
    await fixture.advance(202)
    const throttleMs = 5000 - 3 * 202
    expect(fixture.throttleTimesMs).toEqual(Array(3).fill(nearly(throttleMs)))
    fixture.produce(1, 1)
    await fixture.advance(202)
    expect(fixture.throttleTimesMs).toEqual(Array(3).fill(nearly(throttleMs + 1000 - 202)))
  })

  it('applies to each side of a network partition, with no penalty afterwards', async () => {
    const fixture = new QuotaCluster()
    await fixture.load(10, [5 * QUOTA, 5 * QUOTA, 0])
    fixture.deliveryOf = (from, to) => (from === 0 || to === 0 ? 'dropped' : 'arrives')
    const partitioned = await fixture.load(60, [5 * QUOTA, 5 * QUOTA, 0])
    for (const seconds of partitioned.slice(0, 2)) expect(Math.abs(seconds - 60)).toBeLessThan(1)
    fixture.deliveryOf = () => 'arrives'
    await fixture.load(1, [5 * QUOTA, 5 * QUOTA, 0])
    const recovered = await fixture.load(60, [5 * QUOTA, 5 * QUOTA, 0])
    expect(Math.abs(sum(recovered) - 60)).toBeLessThan(1)
    for (const seconds of recovered.slice(0, 2)) expect(seconds).toBeGreaterThan(25)
  })

  it('does not charge for the duration of a process pause', async () => {
    const fixture = new QuotaCluster()
    await fixture.load(10, [5 * QUOTA, 5 * QUOTA, 0])
    fixture.environment.advance(5000)
    await fixture.load(1, [5 * QUOTA, 5 * QUOTA, 0])
    const recovered = await fixture.load(60, [5 * QUOTA, 5 * QUOTA, 0])
    expect(Math.abs(sum(recovered) - 60)).toBeLessThan(1)
  })

  it('sends no reports while idle and batches all clients into one report', async () => {
    const fixture = new QuotaCluster()
    fixture.table.set(
      encodeQuotaEntity(new Map([['client-id', null]])),
      new Map([['cluster_producer_byte_rate', '10']]),
    )
    for (const broker of fixture.brokers) broker.onQuotasChanged()
    await fixture.advance(1000)
    expect([fixture.messages.length, fixture.environment.pendingTimers]).toEqual([0, 0])
    for (let at = 0; at < 900; at++)
      fixture.brokers[0]!.recordAndGetThrottleMs(requestOf(`c${at}`), 'Produce', 100)
    await fixture.advance(5000)
    expect(fixture.messages).toEqual(['0>1', '0>2'])
    expect(fixture.brokers[1]!.recordAndGetThrottleMs(requestOf('c899'), 'Produce', 10)).toEqual(nearly(5000))
    await fixture.advance(5000)
    expect(fixture.environment.pendingTimers).toBe(0)
    fixture.produce(0, 1)
    fixture.brokers[0]!.cluster.close()
    expect(fixture.environment.pendingTimers).toBe(0)
  })

  it('combines with a per-broker quota by using the longer throttle time', () => {
    const fixture = new QuotaCluster()
    const entity = encodeQuotaEntity(new Map([['client-id', 'c']]))
    fixture.table.set(
      entity,
      new Map([
        ['cluster_producer_byte_rate', '1000'],
        ['producer_byte_rate', '100'],
      ]),
    )
    const [broker] = fixture.brokers
    broker!.onQuotasChanged()
    expect(broker!.recordAndGetThrottleMs(requestOf(), 'Produce', 1050)).toBe(50)
    expect(broker!.recordAndGetThrottleMs(requestOf(), 'Produce', 1050)).toBe(10_000)
    expect(Array.from(broker!.throttles.all, ({ quota, totalMs }) => [quota, totalMs])).toEqual([
      ['cluster_producer_byte_rate', 1150],
      ['producer_byte_rate', 10_000],
    ])
  })

  it('throttles consumers for at most one window at a time', async () => {
    const fixture = new QuotaCluster()
    const entity = encodeQuotaEntity(new Map([['client-id', 'c']]))
    fixture.table.set(entity, new Map([['cluster_consumer_byte_rate', '1000']]))
    const [first, second] = fixture.brokers
    for (const broker of fixture.brokers) broker.onQuotasChanged()
    const request = requestOf()
    expect(first!.fetchBytesMax(request)).toBe(1000)
    expect(first!.recordFetch(request, 4000)).toBe(1000)
    await fixture.advance(1000)
    expect([first!.fetchThrottleMs(request), second!.fetchThrottleMs(request)]).toEqual([1000, 1000])
    await fixture.advance(1900)
    expect([first!.fetchThrottleMs(request), second!.fetchThrottleMs(request)]).toEqual([100, nearly(100)])
  })
})
