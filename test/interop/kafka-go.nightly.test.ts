import { join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { BrokerCluster } from '../support/brokers/broker-cluster.ts'
import { NamedLeaders } from '../support/checkers/named-leaders.ts'
import { DownloadError, fetchGoClient } from '../support/clients/client-generator.ts'
import { clientProgram, findGo } from '../support/clients/external-clients.ts'
import { createTopics } from '../support/clients/kafka-request-helpers.ts'
import { PlannedChanges } from '../support/clients/planned-changes.ts'
import { WireClient } from '../support/clients/wire-client.ts'
import { Child, run } from '../support/runtime/child-process.ts'
import { freePorts } from '../support/runtime/free-ports.ts'
import { testDirectory } from '../support/runtime/test-directory.ts'
import { sleep } from '../support/runtime/wait.ts'

const WAIT_MS = 150_000
const TOPIC = 'orders'

const until = (condition: () => Promise<boolean>) => vi.waitUntil(condition, { timeout: WAIT_MS })

/** Checks the brokers continuously. Returns a function that stops, and resolves to the violations. */
function watchLeaders(ports: readonly number[]): () => Promise<string[]> {
  const leaders = new NamedLeaders(TOPIC)
  let isWatching = true
  const watching = ports.map(async (port) => {
    for (; isWatching; await sleep(5)) await leaders.check([port])
  })
  return async () => {
    isWatching = false
    await Promise.all(watching)
    leaders.close()
    return [...leaders.violations]
  }
}

it.skipIf(findGo().missing)(
  'kafka-go fails no write during elections, added partitions, reassignments and a rolling restart',
  { timeout: 600_000 },
  async ({ skip }) => {
    const module = await fetchGoClient('kafka-go').catch((error: unknown) =>
      error instanceof DownloadError ? skip(error.message) : Promise.reject(error),
    )
    const directory = testDirectory()
    const program = join(directory, 'traffic')
    await run('go', ['build', '-o', program, clientProgram('kafka-go-traffic.go')], {
      ...module,
      timeoutMs: WAIT_MS,
    })
    const ports = await freePorts(3)
    const peerPorts = await freePorts(3)
    const hosts = ports.map((port, index) => ({ host: '127.0.0.1', port, peerPort: peerPorts[index]! }))
    const settings = { 'offsets.topic.num.partitions': '3', 'leader.imbalance.check.interval.seconds': '1' }
    const cluster = new BrokerCluster({ directory, hosts, settings, readyMs: WAIT_MS })
    onTestFinished(() => cluster.killAll())
    await cluster.startAll()
    const connect = async () => {
      const client = await WireClient.open(ports[0]!)
      onTestFinished(() => client.close())
      return client
    }
    const client = await connect()
    expect(await createTopics(client, [TOPIC], {}, { partitions: 4, replicationFactor: 3 })).toBe(0)
    const traffic = new Child(program, [cluster.bootstrap, TOPIC])
    onTestFinished(async () => void (await traffic.kill('SIGKILL')))
    expect(await traffic.nextLine(WAIT_MS)).toBe('ready')
    const stopWatching = watchLeaders(ports)
    onTestFinished(async () => void (await stopWatching()))

    const changes = new PlannedChanges(client, TOPIC, until)
    await changes.elect([2, 3, 1])
    await changes.addPartitions(12)
    await changes.elect([3, 1, 2])
    await changes.reassign([1, 2])
    await changes.reassign([1, 2, 3])
    for (const id of cluster.ids) {
      expect(await cluster.stop(id)).toBe(0)
      await cluster.start(id)
      await new PlannedChanges(await connect(), TOPIC, until).elect([1, 2, 3])
    }

    expect(await stopWatching()).toEqual([])
    traffic.process.kill('SIGTERM')
    expect(await traffic.nextLine(WAIT_MS)).toBe('complete')
  },
)
