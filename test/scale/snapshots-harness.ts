import { errorName } from '../../src/protocol/error-codes.ts'
import { defaultMetadataRequest } from '../../src/protocol/generated/metadata.ts'
import { defineHarness } from '../harness/define-harness.ts'
import { decimal, integer, untimed } from '../harness/options.ts'
import { startBroker } from '../support/brokers/broker-process.ts'
import { percentile } from '../support/checkers/statistics.ts'
import { batchOf, createTopics, produce } from '../support/clients/kafka-request-helpers.ts'
import { WireClient } from '../support/clients/wire-client.ts'
import { freePorts } from '../support/runtime/free-ports.ts'
import { sleep } from '../support/runtime/wait.ts'

const TOPICS = 10
const PRODUCERS = 10
const PAUSE_MS = 20
const SNAPSHOT_INTERVAL_MS = 10_000

async function startCluster(partitions: number) {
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
  for (const name of names) await createTopics(clients[0]!, [name], {}, { partitions, replicationFactor: 3 })

  async function leaders(): Promise<
    { readonly topic: string; readonly index: number; readonly port: number }[]
  > {
    const topics = names.map((name) => ({ topicId: '\0'.repeat(16), name }))
    const response = await clients[0]!.call('Metadata', 9, { ...defaultMetadataRequest(), topics } as never)
    const portOf = new Map(response.brokers.map(({ nodeId, port }) => [nodeId, port]))
    return response.topics.flatMap(({ name, partitions }) =>
      partitions.flatMap(({ partitionIndex, leaderId }) =>
        portOf.has(leaderId) ? [{ topic: name!, index: partitionIndex, port: portOf.get(leaderId)! }] : [],
      ),
    )
  }
  let ledPartitions = await leaders()
  for (; ledPartitions.length < TOPICS * partitions; ledPartitions = await leaders()) await sleep(100)
  return { ports, brokers, clients, ledPartitions }
}

export const harness = defineHarness({
  details: 'Uses three brokers. Six phases alternate between no snapshots and one every 10 s.',
  options: {
    seconds: decimal('the duration of each phase', 30),
    partitions: integer(`the partition count of each of the ${TOPICS} topics`, 100),
    untimed,
  },
  async run(options) {
    const { seconds } = options
    const { ports, brokers, clients, ledPartitions } = await startCluster(options.partitions)
    const latencies: number[] = []
    let isStopped = false
    const value = 'x'.repeat(1000)
    async function load(number: number): Promise<void> {
      const assigned = ledPartitions.filter((_, index) => index % PRODUCERS === number)
      const connections = new Map<number, WireClient>()
      for (let count = 0; !isStopped; count++) {
        const { topic, index, port } = assigned[count % assigned.length]!
        // Connect on first use, because a broker closes connections that stay silent.
        if (!connections.has(port)) connections.set(port, await WireClient.open(port))
        const startedMs = performance.now()
        const { errorCode } = await produce(connections.get(port)!, topic, batchOf([value]), { index })
        // On a busy machine, a late heartbeat can cause an election.
        const isExpected = options.untimed && errorName(errorCode) === 'NOT_LEADER_OR_FOLLOWER'
        if (errorCode !== 0 && !isExpected) throw new Error(`produce failed with ${errorName(errorCode)}`)
        latencies.push(performance.now() - startedMs)
        await sleep(PAUSE_MS * 2 * Math.random())
      }
      for (const client of connections.values()) client.close()
    }
    const loads = Array.from({ length: PRODUCERS }, (_, number) => load(number))
    await sleep(5000)

    const pausesMs: number[] = []
    for (let phase = 0; phase < 6; phase++) {
      latencies.length = 0
      const endMs = performance.now() + seconds * 1000
      const hasSnapshots = phase % 2 === 1
      for (let leftMs = seconds * 1000; leftMs > 0; leftMs = endMs - performance.now()) {
        if (hasSnapshots) {
          const response = await fetch(`http://127.0.0.1:${ports[3]}/v1/backups/snapshots`, {
            method: 'POST',
          })
          const snapshot = (await response.json()) as {
            readonly pause_ms: number
            readonly partitions: readonly unknown[]
          }
          if (response.status !== 200) throw new Error(JSON.stringify(snapshot))
          pausesMs.push(snapshot.pause_ms)
        }
        await sleep(Math.min(SNAPSHOT_INTERVAL_MS, Math.max(0, endMs - performance.now())))
      }
      const [p50, p99, p999] = [0.5, 0.99, 0.999].map((share) => percentile(latencies, share).toFixed(1))
      console.log(
        `${hasSnapshots ? 'with snapshots' : 'baseline      '} ${latencies.length} records, p50 ${p50}, p99 ${p99}, p99.9 ${p999} ms`,
      )
    }
    console.log(`pauses in ms: ${pausesMs.join(', ')}`)
    isStopped = true
    await Promise.all(loads)
    for (const client of clients) client.close()
    await Promise.all(brokers.map((broker) => broker.stop()))
  },
})
