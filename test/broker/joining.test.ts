import { afterEach, describe, expect, it } from 'vitest'
import { silentLogger } from '../../src/base/logger.ts'
import { MemoryFileSystem } from '../../src/storage/files/memory-file-system.ts'
import { createTopics } from '../support/data-requests.ts'
import { freePorts } from '../support/free-ports.ts'
import { keptLog } from '../support/kept-log.ts'
import { MemoryBroker } from '../support/memory-broker.ts'
import { MemoryCluster } from '../support/memory-cluster.ts'
import { until } from '../support/turns.ts'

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

/** The numbers of the brokers that a client is told of. */
async function brokersAt(broker: MemoryBroker): Promise<number[]> {
  const client = await broker.connect()
  const cluster = await client.call('DescribeCluster', 0, {
    includeClusterAuthorizedOperations: false,
    endpointType: 1,
    includeFencedBrokers: false,
  })
  return cluster.brokers.map(({ brokerId }) => brokerId).sort()
}

describe('a broker that joins a cluster', () => {
  it('is reached by the others though its number is smaller than theirs', async () => {
    const first = await start({ 'node.id': '7' })
    const second = await start({ 'node.id': '2', 'peer.join': `127.0.0.1:${first.peerPort}` })
    for (const broker of [first, second]) expect(await brokersAt(broker)).toEqual([2, 7])
    const client = await second.connect()
    expect(await createTopics(client, ['a'])).toBe(0)
  })

  it('does not start under the number of one that runs', async () => {
    const first = await start()
    const others = { 'peer.join': `127.0.0.1:${first.peerPort}`, 'node.id': '2' }
    await start(others)
    await expect(start(others)).rejects.toThrow('Broker id 2 is in use by another broker that is running')
  })

  it('does not start where its directory belongs to another one', async () => {
    const first = await start()
    const fileSystem = new MemoryFileSystem()
    const other = await MemoryBroker.start(SETTINGS, { fileSystem })
    await other.stop()
    const joining = start({ 'peer.join': `127.0.0.1:${first.peerPort}` }, fileSystem)
    await expect(joining).rejects.toThrow(`belongs to cluster ${other.broker.clusterId}`)
  })
})

it('a broker whose disk has failed while it made its metadata log is no cluster by itself at the next start', async () => {
  const cluster = await MemoryCluster.start({}, 1)
  for (let failsAt = 0; failsAt < 9; failsAt++) {
    const fileSystem = new MemoryFileSystem()
    let madeAt = Number.POSITIVE_INFINITY
    fileSystem.onOperation = ({ kind, path, index }) => {
      if (kind === 'make-directory' && path.endsWith('metadata-0')) madeAt = index
      return index > madeAt + failsAt ? 'io' : null
    }
    await expect(cluster.join({}, fileSystem)).rejects.toThrow('injected failure')
    const { broker } = await cluster.join({}, fileSystem.kill())
    expect(await cluster.done(brokersAt(broker))).toHaveLength(cluster.members.length)
  }
  await cluster.stop()
})

it('a broker that begins anew on an empty disk without its number says that the old one is still registered', async () => {
  const first = await start()
  const others = { 'peer.join': `127.0.0.1:${first.peerPort}` }
  const lost = await start(others)
  const address = { 'peer.listener': `127.0.0.1:${lost.peerPort}` }
  await brokers.pop()!.stop()
  const { logger, lines } = keptLog('warn')
  const anew = await start({ ...others, ...address }, new MemoryFileSystem(), logger)
  expect(anew.broker.nodeId).toBe(3)
  expect(lines.filter((line) => line.includes('still registered'))).toEqual([
    expect.stringMatching(/node=2 commands=.*partition move --from 2 --to 3; millrace broker unregister 2/),
  ])
})

it('a broker does not start without the port for other brokers that was asked for', async () => {
  const first = await start()
  const taken = { 'peer.listener': `127.0.0.1:${first.peerPort}` }
  await expect(start(taken)).rejects.toMatchObject({ code: 'EADDRINUSE', port: first.peerPort })
})

it('brokers that are started with one list of addresses have nothing to warn of', async () => {
  const ports = await freePorts(2)
  const founders = ports.map((port) => `127.0.0.1:${port}`)
  const { logger, lines } = keptLog('warn')
  const listed = (at: number) =>
    start(
      { 'peer.listener': founders[at]!, 'peer.initial.brokers': founders.join() },
      new MemoryFileSystem(),
      logger,
    )
  await Promise.all([listed(0), listed(1)])
  expect(lines).toEqual([])
})

it('a broker that stops in order is no reason for others to warn', async () => {
  const { logger, lines } = keptLog('info')
  const first = await start({}, new MemoryFileSystem(), logger)
  await start({ 'peer.join': `127.0.0.1:${first.peerPort}` })
  await brokers.pop()!.stop()
  await until(() => lines.some((line) => line.startsWith('INFO another broker shut down node=2')))
  expect(lines.filter((line) => line.startsWith('WARN'))).toEqual([])
})
