import { scanInBackground } from '../../base/background-scan.ts'
import type { Environment } from '../../base/environment.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import { sleep } from '../../base/timing.ts'
import type { Traffic } from '../../model/broker/broker-activity.ts'
import { isReservedTopic } from '../metadata/internal-topics.ts'
import type { ApiCounters } from '../net/request-dispatcher.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import { type MeteredServices, readServiceTotals, serviceRates } from './service-traffic.ts'

const WINDOW_MS_MIN = 500
const WINDOW_MS_MAX = 6_000

interface Sample extends Traffic {
  readonly timeMs: number
}

/** Derives a broker's rates from its counters. It samples them only when called, so it has no idle cost. */
export class RateMeter {
  /** The number of requests to leave out of the request rate. */
  excludedRequestCount = 0
  readonly #environment: Environment
  readonly #registry: PartitionRegistry
  readonly #apis: readonly ApiCounters[]
  readonly #services: MeteredServices
  #samples: Sample[] = []
  #result: Promise<Traffic> | null = null
  #resultExpiresMs = 0

  constructor(
    environment: Environment,
    registry: PartitionRegistry,
    apis: readonly ApiCounters[],
    services: MeteredServices,
  ) {
    this.#environment = environment
    this.#registry = registry
    this.#apis = apis
    this.#services = services
  }

  /** Resolves to the traffic per second over up to 6 s. Takes 500 ms if there was no call in that time. */
  measure(): Promise<Traffic> {
    if (this.#result === null || this.#environment.monotonicMs() >= this.#resultExpiresMs)
      this.#result = this.#measure()
    return this.#result
  }

  async #measure(): Promise<Traffic> {
    this.#resultExpiresMs = Number.POSITIVE_INFINITY
    let last = await this.#sample()
    // Totals decrease when a partition is deleted or moved, which makes the earlier samples useless.
    this.#samples = this.#samples.filter(
      ({ timeMs, bytesIn, bytesOut }) =>
        last.timeMs - timeMs <= WINDOW_MS_MAX && bytesIn <= last.bytesIn && bytesOut <= last.bytesOut,
    )
    if (this.#samples.length === 0) {
      this.#samples.push(last)
      await sleep(this.#environment, WINDOW_MS_MIN)
      last = await this.#sample()
    }
    this.#samples.push(last)
    this.#resultExpiresMs = this.#environment.monotonicMs() + WINDOW_MS_MIN
    const first = this.#samples[0]!
    const rate = (from: number, to: number) => (Math.max(0, to - from) * 1000) / (last.timeMs - first.timeMs)
    return {
      recordsIn: rate(first.recordsIn, last.recordsIn),
      recordsOut: rate(first.recordsOut, last.recordsOut),
      bytesIn: rate(first.bytesIn, last.bytesIn),
      bytesOut: rate(first.bytesOut, last.bytesOut),
      requests: rate(first.requests, last.requests),
      errors: rate(first.errors, last.errors),
      services: serviceRates(this.#samples),
      produceDurations: last.produceDurations.map((count, index) =>
        rate(first.produceDurations[index]!, count),
      ),
    }
  }

  async #sample(): Promise<Sample> {
    const totals = {
      recordsIn: 0,
      recordsOut: 0,
      bytesIn: 0,
      bytesOut: 0,
      requests: -this.excludedRequestCount,
      errors: 0,
    }
    await scanInBackground(this.#environment, this.#registry.partitions(), ({ topic, traffic }) => {
      if (traffic.producedBytes + traffic.fetchedBytes === 0 || isReservedTopic(topic)) return
      totals.recordsIn += traffic.producedRecords
      totals.recordsOut += traffic.fetchedRecords
      totals.bytesIn += traffic.producedBytes
      totals.bytesOut += traffic.fetchedBytes
    })
    for (const { requests, failures, errors } of this.#apis) {
      totals.requests += requests
      totals.errors += failures
      for (const count of errors.values()) totals.errors += count
    }
    const produceDurations = [...(this.#apis.find(({ name }) => name === 'Produce')?.durations?.counts ?? [])]
    const timeMs = this.#environment.monotonicMs()
    const services = await readServiceTotals(this.#services, new TimeSlice(this.#environment))
    return { ...totals, produceDurations, services, timeMs }
  }
}
