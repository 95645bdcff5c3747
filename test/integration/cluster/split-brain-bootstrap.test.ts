import { afterEach, expect, test } from 'vitest'
import { BrokerOptions } from '../../../src/broker/options/broker-options.ts'
import { Broker } from '../../../src/broker/startup/broker.ts'
import { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { type Member, MemoryCluster } from '../../support/brokers/memory-cluster.ts'
import { recordingLogger } from '../../support/fakes/recording-logger.ts'

const CLAIMED = "another cluster claimed this broker's peer address"

let cluster: MemoryCluster
const started: Broker[] = []
afterEach(async () => {
  await cluster.done(Promise.all(started.splice(0).map((broker) => broker.close())))
  await cluster.stop()
})

/** Stops a broker permanently and returns its peer address. */
async function stopPermanently({ broker }: Member): Promise<string> {
  const address = `127.0.0.1:${broker.peerPort}`
  await cluster.done(broker.stop())
  return address
}

/** Starts a broker without --join or --peers. `isDefault`: as `millrace start` does without --peer. */
async function startAlone(settings: Record<string, string>, fileSystem: MemoryFileSystem, isDefault = false) {
  const options = BrokerOptions.from({
    'log.dirs': '/data',
    listeners: 'PLAINTEXT://127.0.0.1:0',
    ...settings,
  })
  const { logger, lines } = recordingLogger('error')
  const { environment } = cluster
  const broker = await cluster.done(
    Broker.start({
      options,
      environment,
      logger,
      fileSystem,
      services: [],
      isPeerListenerOptional: isDefault,
    }),
  )
  started.push(broker)
  const failures: Error[] = []
  broker.onFailure((error) => failures.push(error))
  return { broker, lines, failures }
}

test.each([1, 2])('broker %i of two does not create a second cluster on an empty disk', async (id) => {
  const secret = { 'peer.secret': 'a secret that the brokers share' }
  cluster = await MemoryCluster.start(secret, 2)
  const address = await stopPermanently(cluster.members[id - 1]!)
  const disk = new MemoryFileSystem()
  const survivor = cluster.members[2 - id]!.broker
  await expect(startAlone({ ...secret, 'peer.listener': address }, disk)).rejects.toThrow(
    `--set node.id=${id} and --join 127.0.0.1:${survivor.peerPort}`,
  )
  expect(await disk.stat('/data/meta.properties')).toBeNull()
})

test('a new cluster that is claimed after its start stops, and does not start again', async () => {
  cluster = await MemoryCluster.start({}, 2)
  const settings = { 'peer.listener': await stopPermanently(cluster.members[0]!) }
  const disk = new MemoryFileSystem()
  const { broker, failures } = await startAlone(settings, disk, true)
  await cluster.until(() => failures.length > 0)
  await cluster.done(broker.close())
  await expect(startAlone(settings, disk, true)).rejects.toThrow(/holds a second cluster: .* --join/)
})

test('a claim does not stop a broker that already had data', async () => {
  cluster = await MemoryCluster.start({}, 2)
  const disk = new MemoryFileSystem()
  await cluster.done((await startAlone({}, disk)).broker.close())
  const { lines, failures } = await startAlone(
    { 'peer.listener': await stopPermanently(cluster.members[0]!) },
    disk,
  )
  await cluster.until(() => lines.some((line) => line.includes(CLAIMED)))
  await cluster.pass(500)
  expect(failures).toEqual([])
})

test('a claim without the secret is ignored', async () => {
  cluster = await MemoryCluster.start({}, 2)
  const settings = {
    'peer.listener': await stopPermanently(cluster.members[0]!),
    'peer.secret': 'a secret of a new cluster',
  }
  const { lines, failures } = await startAlone(settings, new MemoryFileSystem())
  await cluster.pass(1000)
  expect([lines, failures]).toEqual([[], []])
})
