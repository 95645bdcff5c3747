import { afterEach, expect, test } from 'vitest'
import { defaultMetadataRequest } from '../../../src/protocol/generated/metadata.ts'
import { NetworkedCluster, SESSION_MS, type Settings } from '../../support/brokers/networked-cluster.ts'
import { TransactionalClient } from '../../support/clients/transactional-client.ts'

let cluster: NetworkedCluster

afterEach(() => cluster.stop(...cluster.running.keys()))

test('a broker without a link to the controller serves clients, also after a restart', async () => {
  cluster = new NetworkedCluster()
  await cluster.form('---', [1, 2, 3])
  cluster.network.block('h1', 'h3')
  await cluster.pass(7000 + 2 * SESSION_MS)
  // Each broker gets the only replica of one partition.
  await cluster.createAndWrite(3, 'single', 3, 1)
  await cluster.stop(3)
  await cluster.done(cluster.start(3, 3))
  await cluster.pass(2 * SESSION_MS)
  await cluster.listsRunning(1)
  const leaders: number[] = []
  for (const index of [0, 1, 2]) leaders.push(await cluster.write(1, 'single', index))
  expect([...leaders].sort()).toEqual([1, 2, 3])

  let producer = new TransactionalClient(cluster.clientOf(3), 'writer')
  await cluster.eventually(async () => {
    const request = { key: '', keyType: 1, coordinatorKeys: ['writer'] }
    const [found] = (await cluster.clientOf(3).call('FindCoordinator', 4, request)).coordinators
    if (found!.errorCode !== 0) return false
    producer = new TransactionalClient(cluster.clientOf(found!.nodeId), 'writer')
    return (await producer.init()).error === 'NONE'
  })
  expect(await cluster.done(producer.addPartitions({ single: [0, 1, 2] }))).toEqual(['NONE', 'NONE', 'NONE'])
  for (const [index, leader] of leaders.entries()) {
    const writer = new TransactionalClient(cluster.clientOf(leader), 'writer')
    expect((await cluster.done(writer.write('single', 0, { ...producer.producer, index }))).error).toBe(
      'NONE',
    )
  }
  expect((await cluster.done(producer.end(true))).error).toBe('NONE')
  await cluster.eventually(async () => (await producer.state()) === 'CompleteCommit')
})

test.each([
  ['controller', 1],
  ['metadata observer', 4],
])(
  'an isolated %s disconnects a client that keeps requesting metadata',
  async (_, isolated) => {
    cluster = new NetworkedCluster()
    await cluster.form('----', [1, 2, 3])
    const request = { ...defaultMetadataRequest(), topics: [] }
    const metadataFrom = (id: number) => cluster.done(cluster.clientOf(id).call('Metadata', 12, request))
    for (const other of [1, 2, 3, 4].filter((id) => id !== isolated)) {
      cluster.network.block(`h${isolated}`, `h${other}`)
      cluster.network.block(`h${other}`, `h${isolated}`)
    }
    await cluster.pass(7000)
    await metadataFrom(isolated)
    await metadataFrom(2)
    await cluster.pass(6000)
    await metadataFrom(2)
    await expect(metadataFrom(isolated)).rejects.toThrow('closed')
    const reconnect = async () =>
      (await cluster.running.get(isolated)!.broker.connect()).call('Metadata', 12, request)
    await expect(cluster.done(reconnect())).rejects.toThrow('closed')
    await cluster.pass(3000)
    expect((await cluster.done(reconnect())).brokers).toHaveLength(4)
  },
  30_000,
)

test('the cluster survives the loss of the rack whose brokers joined first', async () => {
  cluster = new NetworkedCluster()
  await cluster.form('aabc', [1, 3, 4])
  for (const host of ['h1', 'h2']) for (const other of ['h3', 'h4']) cluster.network.block(host, other)
  await cluster.pass(7000 + 2 * SESSION_MS)
  await cluster.createAndWrite(3, 'after', 1, 2)
})

test('five brokers have five voters, and the last two keep a quorum when three stop one by one', async () => {
  cluster = new NetworkedCluster()
  await cluster.form('-----', [1, 2, 3, 4, 5])
  for (const id of [2, 3, 4]) await cluster.stop(id)
  await cluster.pass(2 * SESSION_MS)
  await cluster.createAndWrite(5, 'after', 1, 2)
})

test('brokers find each other after their addresses change, and clients get the new addresses', async () => {
  cluster = new NetworkedCluster()
  await cluster.form('---', [1, 2, 3])
  await cluster.createAndWrite(1, 'orders', 1, 3)
  const moves: readonly (readonly [readonly number[], Settings])[] = [
    [[11, 12, 13], { 'peer.initial.brokers': 'h11:9192,h12:9192,h13:9192' }],
    [[12, 13, 11], {}],
    [[21, 22, 23], { 'peer.join': 'h22:9192' }],
    [[22, 21], {}],
  ]
  for (const [hosts, settings] of moves) {
    await cluster.stop(...cluster.running.keys())
    await cluster.done(Promise.all(hosts.map((host, index) => cluster.start(index + 1, host, settings))))
    await cluster.listsRunning(2)
    await cluster.write(1, 'orders')
  }
})
