import { onTestFinished } from 'vitest'
import { startBroker } from '../../support/brokers/broker-process.ts'
import { Scrape } from '../../support/clients/metrics-scrape.ts'
import { freePorts } from '../../support/runtime/free-ports.ts'
import { sized } from '../../support/runtime/test-size.ts'

/** The default of `service.memory.bytes` on a machine with 8 GiB. */
const BUDGET_BYTES = 1572 * 1024 ** 2
const SIZE_FACTOR = Number(process.env['MILLRACE_CAPACITY_FACTOR'] ?? sized(0.1, 1))

/** How many times a capacity test runs all of its work, after it has filled the service. */
export const CYCLE_COUNT = 20
export const CAPACITY_TIMEOUT_MS = 3_600_000

/** Scales a documented capacity to the size of this run. */
export function scaled(count: number): number {
  return Math.round(count * SIZE_FACTOR)
}

/** Returns whether an item's work fails in a cycle. That is true for a different tenth of the items in each cycle. */
export function failsIn(cycle: number, item: number): boolean {
  return (item + cycle) % 10 === 0
}

/** Starts a broker process with a `scaled` memory budget and otherwise default settings. It stops with the test. */
export async function startCapacityBroker(
  settings: Readonly<Record<string, string>> = {},
  dataDirectory?: string,
) {
  const [httpPort, respPort] = await freePorts(2)
  const broker = await startBroker({
    ...(dataDirectory !== undefined && { dataDirectory }),
    readyMs: 300_000,
    settings: {
      'http.listener': `127.0.0.1:${httpPort}`,
      'resp.listener': `127.0.0.1:${respPort}`,
      'service.memory.bytes': String(scaled(BUDGET_BYTES)),
      ...settings,
    },
  })
  onTestFinished(async () => void (await broker.stop()), 120_000)
  const url = `http://127.0.0.1:${httpPort}`
  return {
    broker,
    url,
    respPort: respPort!,
    scrape: () => Scrape.of(url),
    /** Resolves to the JSON body of the response. Rejects if its status is an error. */
    async call<Body>(method: string, path: string, body?: unknown): Promise<Body> {
      const content = { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }
      const response = await fetch(url + path, { method, ...(body !== undefined && content) })
      const text = await response.text()
      if (!response.ok) throw new Error(`${method} ${path} returned ${response.status}: ${text}`)
      return JSON.parse(text || 'null') as Body
    },
  }
}
