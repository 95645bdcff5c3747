import { defaultMetadataRequest } from '../../src/protocol/generated/metadata.ts'
import { startBroker } from '../support/broker-process.ts'
import { batchOf, createTopics, produce } from '../support/data-requests.ts'
import { freePorts } from '../support/free-ports.ts'
import { percentile } from '../support/statistics.ts'
import { sleep } from '../support/turns.ts'
import { WireClient } from '../support/wire-client.ts'

/**
 * Measures what cuts cost: for how long three brokers with 1,000 partitions hold back acknowledgements, and what producers see of it. The
 * argument is the number of seconds of each of six parts, by turns without cuts and with one every ten seconds.
 */
const PART_S = Number(process.argv[2] ?? 30)
const TOPICS = 10
const PARTITIONS = 100
const PRODUCERS = 10
const PAUSE_MS = 20
const CUT_EVERY_MS = 10_000

const ports = await freePorts(6)
const [peer, ...otherPeers] = ports.slice(0, 3)
const brokers = []
for (const [index, port] of [peer!, ...otherPeers].entries())
  brokers.push(
    await startBroker({
      settings: {
        'peer.listener': `127.0.0.1:${port}`,
        'http.listener': `127.0.0.1:${ports[3 + index]}`,
        ...(index === 0 ? {} : { 'peer.join': `127.0.0.1:${peer}` }),
      },
    }),
  )
const clients = await Promise.all(brokers.map((broker) => WireClient.open(broker.port)))
const names = Array.from({ length: TOPICS }, (_, index) => `load-${index}`)
for (const name of names)
  await createTopics(clients[0]!, [name], {}, { partitions: PARTITIONS, replicationFactor: 3 })

async function leaders(): Promise<
  { readonly topic: string; readonly index: number; readonly port: number }[]
> {
  const topics = names.map((name) => ({ topicId: '\0'.repeat(16), name }))
  const answer = await clients[0]!.call('Metadata', 9, { ...defaultMetadataRequest(), topics } as never)
  const portOf = new Map(answer.brokers.map(({ nodeId, port }) => [nodeId, port]))
  return answer.topics.flatMap(({ name, partitions }) =>
    partitions.flatMap(({ partitionIndex, leaderId }) =>
      portOf.has(leaderId) ? [{ topic: name!, index: partitionIndex, port: portOf.get(leaderId)! }] : [],
    ),
  )
}
let led = await leaders()
for (; led.length < TOPICS * PARTITIONS; led = await leaders()) await sleep(100)

const latencies: number[] = []
let isOver = false
const value = 'x'.repeat(1000)
async function load(number: number): Promise<void> {
  const own = led.filter((_, index) => index % PRODUCERS === number)
  const connections = new Map<number, WireClient>()
  for (let count = 0; !isOver; count++) {
    const { topic, index, port } = own[count % own.length]!
    // A broker closes connections that say nothing.
    if (!connections.has(port)) connections.set(port, await WireClient.open(port))
    const startedMs = performance.now()
    const { errorCode } = await produce(connections.get(port)!, topic, batchOf([value]), { index })
    if (errorCode !== 0) throw new Error(`a record is refused: ${errorCode}`)
    latencies.push(performance.now() - startedMs)
    await sleep(PAUSE_MS * 2 * Math.random())
  }
  for (const client of connections.values()) client.close()
}
const loads = Array.from({ length: PRODUCERS }, (_, number) => load(number))
await sleep(5000)

const held: number[] = []
for (let part = 0; part < 6; part++) {
  latencies.length = 0
  const endMs = performance.now() + PART_S * 1000
  const isCut = part % 2 === 1
  for (let leftMs = PART_S * 1000; leftMs > 0; leftMs = endMs - performance.now()) {
    if (isCut) {
      const response = await fetch(`http://127.0.0.1:${ports[3]}/v1/backups/snapshots`, { method: 'POST' })
      const cut = (await response.json()) as {
        readonly pause_ms: number
        readonly partitions: readonly unknown[]
      }
      if (response.status !== 200) throw new Error(JSON.stringify(cut))
      held.push(cut.pause_ms)
    }
    await sleep(Math.min(CUT_EVERY_MS, Math.max(0, endMs - performance.now())))
  }
  const [p50, p99, p999] = [0.5, 0.99, 0.999].map((share) => percentile(latencies, share).toFixed(1))
  console.log(
    `${isCut ? 'with cuts' : 'without  '} ${latencies.length} records, p50 ${p50}, p99 ${p99}, p99.9 ${p999} ms`,
  )
}
console.log(`held for ms: ${held.join(', ')}`)
isOver = true
await Promise.all(loads)
for (const client of clients) client.close()
await Promise.all(brokers.map((broker) => broker.stop()))
