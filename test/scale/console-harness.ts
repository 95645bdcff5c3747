import type { Page } from 'playwright-core'
import { systemEnvironment } from '../../src/base/environment.ts'
import { Cluster } from '../../src/kafka-client/cluster.ts'
import { defineHarness } from '../harness/define-harness.ts'
import { decimal, integer, text, untimed } from '../harness/options.ts'
import { startBroker } from '../support/brokers/broker-process.ts'
import { launchChromium } from '../support/browser/chromium.ts'
import { percentile } from '../support/checkers/statistics.ts'
import { batchOf, produce } from '../support/clients/kafka-request-helpers.ts'
import { WireClient } from '../support/clients/wire-client.ts'
import { createTopicsWithGroups } from '../support/fixtures/many-groups.ts'
import { freePorts } from '../support/runtime/free-ports.ts'
import { sleep } from '../support/runtime/wait.ts'

const P99_RATIO_MAX = 1.1
const LOAD_MS_MAX = 1_000
const PRODUCE_INTERVAL_MS = 2
const BLOCK_MS_MAX = 10
const TOPIC = 'topic-0000'
const PAGES = `/,/topics,/groups,/groups?sort=lag,/cluster,/dead-letters,/delayed,/topics/${TOPIC}?mode=live`
const POLLED_PATHS = [
  'topics?details=true',
  'groups?details=true',
  'groups?sort=lag',
  `groups?topic=${TOPIC}`,
  'cluster/health',
  'cluster/brokers',
  'cluster/rates',
  'cluster/usage',
  'cluster/partitions',
  'dead-letters',
  'delayed',
]
const BLOCK_ATTEMPTS = 5
/** A tab reloads everything when it becomes visible. This share of a phase passes before measuring starts. */
const SETTLE_SHARE = 0.1

export const harness = defineHarness({
  details:
    'Times the first load of each page in Chromium. Then alternates between a hidden and a visible tab, and finally times event loop stalls.',
  options: {
    count: integer('the number of topics, and of consumer groups', 10_000),
    pages: text('the URL fragments of the pages, separated by commas', PAGES),
    seconds: decimal('the duration of each phase', 10),
    pairs: integer('the number of pairs of phases for each page', 3),
    untimed,
  },
  async run(options) {
    const address = `127.0.0.1:${(await freePorts(1))[0]}`
    const browser = await launchChromium()
    const broker = await startBroker({ settings: { 'http.listener': address } })
    const client = await WireClient.open(broker.port)
    try {
      await populate(client, broker.port, options.count)
      await produceFor(client, options.seconds)
      let hasPassed = true
      for (const path of options.pages.split(',')) {
        const page = await browser.newPage()
        const loadMs = await load(page, `http://${address}/console/#${path}`)
        console.log(`${path}: loaded after ${loadMs.toFixed(0)} ms`)
        const ratio = await compareLatencies(page, options.pairs, async () => {
          await produceFor(client, options.seconds * SETTLE_SHARE)
          return produceFor(client, options.seconds)
        })
        hasPassed &&= loadMs <= LOAD_MS_MAX && ratio <= P99_RATIO_MAX
        await page.close()
      }
      for (const path of POLLED_PATHS) {
        const blocksMs: number[] = []
        while (blocksMs.length < BLOCK_ATTEMPTS)
          blocksMs.push(await longestBlockMs(client, `http://${address}/v1/${path}`))
        console.log(`GET /v1/${path}: longest stall in ms: ${formatTimes(blocksMs)}`)
        hasPassed &&= percentile(blocksMs, 0.5) <= BLOCK_MS_MAX
      }
      return options.untimed || hasPassed
    } finally {
      client.close()
      await browser.close()
      await broker.stop()
    }
  },
})

async function populate(client: WireClient, port: number, count: number): Promise<void> {
  const cluster = await Cluster.open({
    bootstrap: [{ host: '127.0.0.1', port }],
    environment: systemEnvironment,
  })
  await createTopicsWithGroups(client, cluster, count).finally(() => cluster.close())
}

/** Returns the time from the start of navigation until the page has a heading and no loading placeholder. */
async function load(page: Page, url: string): Promise<number> {
  await page.addInitScript(`new MutationObserver(() => {
    if (!document.querySelector('main h1') || document.querySelector('.skeleton')) window.loadMs = undefined
    else window.loadMs ??= performance.now()
  }).observe(document, { childList: true, subtree: true })`)
  await page.goto(url)
  for (;;) {
    // A placeholder may appear only after an earlier response.
    await sleep(LOAD_MS_MAX)
    await page.locator('main:not(:has(.skeleton)) h1').waitFor()
    const [error] = await page.locator('main').getByRole('alert').allTextContents()
    if (error) throw new Error(`failed to load ${url}: ${error}`)
    const loadMs = await page.evaluate<number | undefined>('window.loadMs')
    if (loadMs !== undefined) return loadMs
  }
}

/** Returns the slowest of the Kafka round trips during an HTTP request, which bounds the event loop's stalls. */
async function longestBlockMs(client: WireClient, url: string): Promise<number> {
  let isDone = false
  let longestMs = 0
  const probe = async () => {
    while (!isDone) {
      const startMs = performance.now()
      await client.call('ApiVersions', 0, { clientSoftwareName: '', clientSoftwareVersion: '' })
      longestMs = Math.max(longestMs, performance.now() - startMs)
    }
  }
  const [response] = await Promise.all([
    fetch(url).finally(() => {
      isDone = true
    }),
    probe(),
  ])
  const body = await response.text()
  if (!response.ok) throw new Error(`failed to get ${url}: ${body}`)
  return longestMs
}

function formatTimes(timesMs: readonly number[]): string {
  return timesMs.map((timeMs) => timeMs.toFixed(2)).join(' ')
}

/** Prints the produce p99 with the tab hidden and visible, and returns the ratio of the medians. */
async function compareLatencies(page: Page, pairs: number, measure: () => Promise<number>): Promise<number> {
  const p99sMs = { hidden: [] as number[], visible: [] as number[] }
  for (let pair = 0; pair < pairs; pair++)
    for (const [state, samples] of Object.entries(p99sMs)) {
      // A hidden console sends no requests.
      await page.evaluate(`
        Object.defineProperty(document, 'hidden', { value: ${state === 'hidden'}, configurable: true })
        document.dispatchEvent(new Event('visibilitychange'))`)
      samples.push(await measure())
    }
  const ratio = percentile(p99sMs.visible, 0.5) / percentile(p99sMs.hidden, 0.5)
  for (const [state, samples] of Object.entries(p99sMs))
    console.log(`  p99 in ms, ${state}: ${formatTimes(samples)}`)
  console.log(`  ratio of the medians: ${ratio.toFixed(2)}`)
  return ratio
}

/** Produces with `acks=all` and returns the p99 latency. Sends without waiting, so that stalls count fully. */
async function produceFor(client: WireClient, seconds: number): Promise<number> {
  const latenciesMs: Promise<number>[] = []
  for (
    const endMs = performance.now() + seconds * 1_000;
    performance.now() < endMs;
    await sleep(PRODUCE_INTERVAL_MS)
  ) {
    const startMs = performance.now()
    latenciesMs.push(
      produce(client, TOPIC, batchOf(['x'.repeat(1_000)])).then(({ errorCode }) => {
        if (errorCode !== 0) throw new Error(`failed to produce: error ${errorCode}`)
        return performance.now() - startMs
      }),
    )
  }
  return percentile(await Promise.all(latenciesMs), 0.99)
}
