import { afterEach, describe, expect, it } from 'vitest'
import { silentLogger } from '../../../src/base/logger.ts'
import { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { MemoryCluster } from '../../support/brokers/memory-cluster.ts'
import { createTopics } from '../../support/clients/kafka-request-helpers.ts'
import { recordingLogger } from '../../support/fakes/recording-logger.ts'
import { freePorts } from '../../support/runtime/free-ports.ts'
import { until } from '../../support/runtime/wait.ts'

const SETTINGS = { 'peer.listener': '127.0.0.1:0' }
const brokers: MemoryBroker[] = []

afterEach(async () => {
  await Promise.all(brokers.splice(0).map((broker) => broker.stop()))
})

async function start(
  settings: Record<string, string> = {},
  fileSystem = new MemoryFileSystem(),
  logger = silentLogger,
) {
  const broker = await MemoryBroker.start({ ...SETTINGS, ...settings }, { fileSystem, logger })
  brokers.push(broker)
  return broker
}

/** The broker IDs that DescribeCluster returns. */
async function brokersAt(broker: MemoryBroker): Promise<number[]> {
  const client = await broker.connect()
  const cluster = await client.call('DescribeCluster', 0, {
    includeClusterAuthorizedOperations: false,
    endpointType: 1,
    includeFencedBrokers: false,
    includeHostIds: false,
  })
  return cluster.brokers.map(({ brokerId }) => brokerId).sort()
}

describe('a broker that joins a cluster', () => {
  it('is reachable even if its node ID is lower than all others', async () => {
    const first = await start({ 'node.id': '7' })
    const second = await start({ 'node.id': '2', 'peer.join': `127.0.0.1:${first.peerPort}` })
    for (const broker of [first, second]) expect(await brokersAt(broker)).toEqual([2, 7])
    const client = await second.connect()
    expect(await createTopics(client, ['a'])).toBe(0)
  })

  it('fails to start with the node ID of a running broker', async () => {
    const first = await start()
    const joinSettings = { 'peer.join': `127.0.0.1:${first.peerPort}`, 'node.id': '2' }
    await start(joinSettings)
    await expect(start(joinSettings)).rejects.toThrow(
      'Broker id 2 is in use by another broker that is running',
    )
  })

  it('fails to start if its data directory belongs to another cluster', async () => {
    const first = await start()
    const fileSystem = new MemoryFileSystem()
    const other = await MemoryBroker.start(SETTINGS, { fileSystem })
    await other.stop()
    const joining = start({ 'peer.join': `127.0.0.1:${first.peerPort}` }, fileSystem)
    await expect(joining).rejects.toThrow(`belongs to cluster ${other.broker.clusterId}`)
  })
})

it('a disk failure while creating the metadata log does not make a joining broker form its own cluster', async () => {
  const cluster = await MemoryCluster.start({}, 1)
  for (let failsAt = 0; failsAt < 9; failsAt++) {
    const fileSystem = new MemoryFileSystem()
    let createdAt = Number.POSITIVE_INFINITY
    fileSystem.onOperation = ({ kind, path, index }) => {
      if (kind === 'make-directory' && path.endsWith('metadata-0')) createdAt = index
      return index > createdAt + failsAt ? 'io' : null
    }
    await expect(cluster.join({}, fileSystem)).rejects.toThrow('injected failure')
    const { broker } = await cluster.join({}, fileSystem.kill())
    expect(await cluster.done(brokersAt(broker))).toHaveLength(cluster.members.length)
  }
  await cluster.stop()
})

it('a replacement broker with an empty disk and no node.id warns that the old ID is still registered', async () => {
  const first = await start()
  const joinSettings = { 'peer.join': `127.0.0.1:${first.peerPort}` }
  const lost = await start(joinSettings)
  const address = { 'peer.listener': `127.0.0.1:${lost.peerPort}` }
  await lost.holdPorts()
  await brokers.pop()!.stop()
  const { logger, lines } = recordingLogger('warn')
  const replacement = await start({ ...joinSettings, ...address }, new MemoryFileSystem(), logger)
  expect(replacement.broker.nodeId).toBe(3)
  expect(lines.filter((line) => line.includes('still registered'))).toEqual([
    expect.stringMatching(/node=2 commands=.*partition move --from 2 --to 3; millrace broker unregister 2/),
  ])
})

it('a broker fails to start if its configured peer port is in use', async () => {
  const first = await start()
  const portInUse = { 'peer.listener': `127.0.0.1:${first.peerPort}` }
  await expect(start(portInUse)).rejects.toMatchObject({ code: 'EADDRINUSE', port: first.peerPort })
})

it('brokers started with the same peer.initial.brokers log no warnings', async () => {
  const ports = await freePorts(2)
  const initialBrokers = ports.map((port) => `127.0.0.1:${port}`)
  const { logger, lines } = recordingLogger('warn')
  const startInitialBroker = (at: number) =>
    start(
      { 'peer.listener': initialBrokers[at]!, 'peer.initial.brokers': initialBrokers.join() },
      new MemoryFileSystem(),
      logger,
    )
  await Promise.all([startInitialBroker(0), startInitialBroker(1)])
  expect(lines).toEqual([])
})

it('a graceful shutdown causes no warnings on other brokers', async () => {
  const { logger, lines } = recordingLogger('info')
  const first = await start({}, new MemoryFileSystem(), logger)
  await start({ 'peer.join': `127.0.0.1:${first.peerPort}` })
  await brokers.pop()!.stop()
  await until(() => lines.some((line) => line.startsWith('INFO another broker shut down node=2')))
  expect(lines.filter((line) => line.startsWith('WARN'))).toEqual([])
})
