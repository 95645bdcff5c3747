import type { Gauge } from 'prom-client'
import type { MetricFamily, MetricSample, MetricSource } from './metric-family.ts'

/** The body and content type of a response to a Prometheus scrape. */
interface ScrapeResponse {
  readonly contentType: string
  readonly text: string
}

/**
 * The Prometheus metrics of one broker. Components keep plain numeric counters, which are read only during a
 * scrape. prom-client only formats them, and is loaded on the first scrape.
 */
export class BrokerMetrics {
  readonly #sources: MetricSource[] = []
  #pendingScrape: Promise<ScrapeResponse> | null = null

  add(...sources: readonly (MetricSource | MetricFamily[])[]): void {
    for (const source of sources) this.#sources.push(Array.isArray(source) ? { families: source } : source)
  }

  /** All metric families, in the order in which they were added. */
  get families(): readonly MetricFamily[] {
    return this.#sources.flatMap(({ families }) => families)
  }

  /** Collects all metrics in the Prometheus text format. Concurrent callers share one result. */
  scrape(): Promise<ScrapeResponse> {
    this.#pendingScrape ??= this.#scrape().finally(() => {
      this.#pendingScrape = null
    })
    return this.#pendingScrape
  }

  async #scrape(): Promise<ScrapeResponse> {
    await Promise.all(this.#sources.map((source) => source.prepare?.()))
    const { Registry } = await import('prom-client')
    const registry = new Registry()
    // The adapter has everything that the registry uses, but its types require prom-client's own classes.
    for (const family of this.families)
      registry.registerMetric(toPromClientMetric(family) as unknown as Gauge)
    return { contentType: registry.contentType, text: await registry.metrics() }
  }
}

/** Adapts a `MetricFamily` to the interface that prom-client's registry reads. */
function toPromClientMetric({ name, help, type, read }: MetricFamily) {
  const toValue = ({ labels, value, suffix }: MetricSample) => ({
    labels,
    value,
    metricName: suffix === undefined ? name : `${name}_${suffix}`,
  })
  return { name, help, type, get: async () => ({ name, help, type, values: Array.from(read(), toValue) }) }
}
