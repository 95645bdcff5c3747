import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { chunksOf } from '../../src/base/collections.ts'
import { Producer } from '../../src/kafka-client/produce/producer.ts'
import { percentile } from '../../test/support/checkers/statistics.ts'
import { openCluster } from '../../test/support/clients/connect-kafka-client.ts'
import { sleep } from '../../test/support/runtime/wait.ts'
import { cpuSeconds } from '../process-stats.ts'

/** Sends events to tenants in turn, each of which has one webhook. Passed to this program as a JSON argument. */
export interface TenantsTask {
  readonly bootstrap: string
  readonly http: number
  readonly pid: number
  readonly topic: string
  readonly tenantCount: number
  readonly eventCount: number
}

export interface TenantsOutcome {
  /** The broker's CPU time per event, for storing it, delivering it and logging the attempt. */
  readonly cpuMicros: number
  /** The time to load the 100 newest attempts of one tenant. The maximum includes the first request. */
  readonly listMedianMs: number
  readonly listMaxMs: number
}

const WINDOW_EVENTS = 500
const WARM_UP_EVENTS = 20_000
const LISTED_TENANTS = 50
const PAYLOAD = Buffer.from(JSON.stringify({ padding: 'x'.repeat(200) }))

const task = JSON.parse(process.argv[2]!) as TenantsTask
const api = `http://127.0.0.1:${task.http}/v1`
let sentCount = 0
let receivedCount = 0
let onReceived = (): void => {}

const receiver = createServer((request, response) => {
  request.resume().on('end', () => {
    response.writeHead(204).end()
    if (++receivedCount === sentCount) onReceived()
  })
})
receiver.keepAliveTimeout = 60_000
await new Promise<void>((resolve) => receiver.listen(0, '127.0.0.1', resolve))
const url = `http://127.0.0.1:${(receiver.address() as AddressInfo).port}/`

const tenants = Array.from({ length: task.tenantCount }, (_, index) => `tenant-${index}`)
for (const chunk of chunksOf(tenants, 200)) {
  const webhooks = chunk.map((tenant) => ({ id: tenant, tenant, url, topics: [task.topic] }))
  const request = {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ webhooks }),
  }
  const text = await (await fetch(`${api}/webhooks`, request)).text()
  if (text.includes('"detail"')) throw new Error(text.slice(0, 500))
}

const producer = new Producer(await openCluster(task.bootstrap), { lingerMs: 0 })

async function deliver(count: number): Promise<void> {
  for (let left = count; left > 0; left -= WINDOW_EVENTS) {
    const received = new Promise<void>((resolve) => {
      onReceived = resolve
    })
    const sent = Array.from({ length: Math.min(left, WINDOW_EVENTS) }, () => {
      const tenant = Buffer.from(tenants[sentCount++ % tenants.length]!)
      return producer.send(task.topic, {
        key: tenant,
        value: PAYLOAD,
        headers: [{ key: 'tenant', value: tenant }],
      })
    })
    await Promise.all([received, ...sent])
  }
  // The last attempts are logged in the background.
  await sleep(200)
}

await deliver(Math.min(task.eventCount, WARM_UP_EVENTS))
const startSeconds = cpuSeconds(task.pid)
await deliver(task.eventCount)
const cpuMicros = ((cpuSeconds(task.pid) - startSeconds) * 1e6) / task.eventCount

const listMs: number[] = []
for (let count = 0; count < LISTED_TENANTS; count++) {
  const startMs = performance.now()
  const response = await fetch(`${api}/tenants/${tenants[(count * 199) % tenants.length]}/attempts`)
  const { attempts } = (await response.json()) as { attempts: unknown[] }
  listMs.push(performance.now() - startMs)
  if (attempts.length < Math.min(100, Math.floor(sentCount / tenants.length)))
    throw new Error('attempts are missing')
}
const outcome: TenantsOutcome = {
  cpuMicros,
  listMedianMs: percentile(listMs, 0.5),
  listMaxMs: Math.max(...listMs),
}
console.log(JSON.stringify(outcome))
process.exit(0)
