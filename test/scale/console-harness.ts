import type { Page } from 'playwright-core'
import { systemEnvironment } from '../../src/base/environment.ts'
import { Cluster } from '../../src/sdk/kafka/cluster.ts'
import { commitOffsets } from '../../src/sdk/kafka/committed-offsets.ts'
import { defineHarness } from '../harness/define-harness.ts'
import { decimal, integer, text, untimed } from '../harness/options.ts'
import { startBroker } from '../support/brokers/broker-process.ts'
import { launchChromium } from '../support/browser/chromium.ts'
import { percentile } from '../support/checkers/statistics.ts'
import { batchOf, createTopics, produce } from '../support/clients/kafka-request-helpers.ts'
import { WireClient } from '../support/clients/wire-client.ts'
import { freePorts } from '../support/runtime/free-ports.ts'
import { sleep } from '../support/runtime/wait.ts'

const P99_RATIO_MAX = 1.1
const LOAD_MS_MAX = 1_000
const PRODUCE_INTERVAL_MS = 2
const CREATE_BATCH = 500

export const harness = defineHarness({
  details:
    'Times the first load of each page in Chromium. Then alternates between a hidden and a visible tab.',
  options: {
    count: integer('the number of topics, and of consumer groups', 10_000),
    pages: text('the URL fragments of the pages, separated by commas', '/,/topics,/groups,/cluster'),
    seconds: decimal('the duration of each phase', 6),
    pairs: integer('the number of pairs of phases for each page', 5),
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
        const startMs = performance.now()
        await page.goto(`http://${address}/console/#${path}`)
        await page.getByRole('row').nth(1).waitFor()
        const loadMs = performance.now() - startMs
        console.log(`${path}: first table after ${loadMs.toFixed(0)} ms`)
        const ratio = await compareLatencies(page, options.pairs, () => produceFor(client, options.seconds))
        hasPassed &&= options.untimed || (loadMs <= LOAD_MS_MAX && ratio <= P99_RATIO_MAX)
        await page.close()
      }
      return hasPassed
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
  for (let first = 0; first < count; first += CREATE_BATCH) {
    const names = Array.from(
      { length: Math.min(CREATE_BATCH, count - first) },
      (_, index) => `t-${first + index}`,
    )
    await createTopics(client, names)
    await Promise.all(
      names.map((topic) => commitOffsets(cluster, `g-${topic}`, [{ topic, partition: 0, offset: 0 }])),
    )
  }
  cluster.close()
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
    console.log(`  p99 in ms, ${state}: ${samples.map((sample) => sample.toFixed(2)).join(' ')}`)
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
      produce(client, 't-0', batchOf(['x'.repeat(1_000)])).then(({ errorCode }) => {
        if (errorCode !== 0) throw new Error(`failed to produce: error ${errorCode}`)
        return performance.now() - startMs
      }),
    )
  }
  return percentile(await Promise.all(latenciesMs), 0.99)
}
