import { getOrCreate } from '../../base/collections.ts'
import type { Environment } from '../../base/environment.ts'
import { type Steps, TimeSlice } from '../../base/time-slice.ts'
import { withTimeout } from '../../base/timing.ts'
import type { MetricFamily, MetricSample, MetricSource } from './metric-family.ts'

const CONTENT_TYPE = 'text/plain; version=0.0.4; charset=utf-8'
/** A hung disk blocks every file system call, and the scrape that reports it must not time out. */
const PREPARE_MS_MAX = 3_000

/** The body and content type of a response to a Prometheus scrape. */
interface ScrapeResponse {
  readonly contentType: string
  readonly text: string
}

/**
 * The Prometheus metrics of one broker. Components keep plain numeric counters, which are read only during a
 * scrape.
 */
export class BrokerMetrics {
  readonly #sources: MetricSource[] = []
  #pendingScrape: Promise<ScrapeResponse> | null = null
  /** The preparations in progress. A hung one is not repeated, because each call can occupy an I/O thread. */
  readonly #preparing = new Map<MetricSource, Promise<void>>()
  readonly #environment: Environment
  #scrapedMs: number

  constructor(environment: Environment) {
    this.#environment = environment
    this.#scrapedMs = environment.monotonicMs()
  }

  /** The time since the last scrape, or since the start if there was none. */
  get unscrapedMs(): number {
    return this.#environment.monotonicMs() - this.#scrapedMs
  }

  add(...sources: readonly (MetricSource | MetricFamily[])[]): void {
    for (const source of sources) this.#sources.push(Array.isArray(source) ? { families: source } : source)
  }

  /** All metric families, in the order in which they were added. */
  get families(): readonly MetricFamily[] {
    return this.#sources.flatMap(({ families }) => families)
  }

  /** Collects all metrics in the Prometheus text format. Concurrent callers share one result. */
  scrape(): Promise<ScrapeResponse> {
    this.#scrapedMs = this.#environment.monotonicMs()
    this.#pendingScrape ??= this.#scrape().finally(() => {
      this.#pendingScrape = null
    })
    return this.#pendingScrape
  }

  async #scrape(): Promise<ScrapeResponse> {
    const preparations = this.#sources.map((source) =>
      getOrCreate(this.#preparing, source, () =>
        Promise.resolve(source.prepare?.()).finally(() => this.#preparing.delete(source)),
      ),
    )
    await withTimeout(this.#environment, PREPARE_MS_MAX, Promise.all(preparations), null)
    const text = await new TimeSlice(this.#environment).run(formatFamilies(this.families))
    return { contentType: CONTENT_TYPE, text }
  }
}

/** Formats metrics in the Prometheus text exposition format, version 0.0.4. */
function* formatFamilies(families: readonly MetricFamily[]): Steps<string> {
  const texts: string[] = []
  for (const { name, help, type, read } of families) {
    let text = `# HELP ${name} ${escapeText(help, /[\\\n]/g)}\n# TYPE ${name} ${type}\n`
    for (const sample of read())
      if (sample === null) yield
      else text += formatSample(name, sample)
    texts.push(text)
    yield
  }
  return texts.join('\n')
}

function formatSample(name: string, { labels, value, suffix }: MetricSample): string {
  const pairs = Object.entries(labels).map(
    ([label, text]) => `${label}="${escapeText(String(text), /[\\\n"]/g)}"`,
  )
  const series = `${name}${suffix === undefined ? '' : `_${suffix}`}${pairs.length === 0 ? '' : `{${pairs.join()}}`}`
  return `${series} ${Math.abs(value) === Number.POSITIVE_INFINITY ? `${value < 0 ? '-' : '+'}Inf` : value}\n`
}

function escapeText(text: string, special: RegExp): string {
  return text.replace(special, (character) => (character === '\n' ? '\\n' : `\\${character}`))
}
