import { afterEach, expect, test } from 'vitest'
import { ManualEnvironment } from '../../src/base/environment.ts'
import { defaultMetadataRequest } from '../../src/protocol/generated/metadata.ts'
import { MemoryFileSystem } from '../../src/storage/files/memory-file-system.ts'
import { batchOf, createTopics, produce } from '../support/data-requests.ts'
import { MemoryBroker } from '../support/memory-broker.ts'
import { MemoryNetwork } from '../support/memory-network.ts'
import { TransactionalClient } from '../support/transactional-client.ts'
import { advanceUntilSettled, until } from '../support/turns.ts'
import type { WireClient } from '../support/wire-client.ts'

type Settings = Readonly<Record<string, string>>

const SESSION_MS = 2000
const STEP_MS = 20

/** Brokers that reach each other over a simulated network, in which a broker's host name is `h` and a number. */
class NetworkedCluster {
  readonly environment = new ManualEnvironment({ wallMs: Date.now() })
  readonly network = new MemoryNetwork(this.environment)
  readonly running = new Map<number, { readonly broker: MemoryBroker; readonly client: WireClient }>()
  readonly #disks = new Map<number, MemoryFileSystem>()

  async start(id: number, host: number, settings: Settings = {}): Promise<void> {
    const fileSystem = this.#disks.get(id) ?? new MemoryFileSystem()
    this.#disks.set(id, fileSystem)
    const broker = await MemoryBroker.start(
      {
        'node.id': `${id}`,
        'peer.listener': `h${host}:9192`,
        'broker.session.timeout.ms': `${SESSION_MS}`,
        'offsets.topic.num.partitions': '1',
        'transaction.state.log.num.partitions': '1',
        ...settings,
      },
      { environment: this.environment, fileSystem, network: this.network.at(`h${host}`) },
    )
    const client = await broker.connect()
    // The broker closes a connection that sends no first request.
    await client.call('Metadata', 9, { ...defaultMetadataRequest(), topics: [] })
    this.running.set(id, { broker, client })
  }

  /** Starts one broker for each rack, `-` for none, and waits for the metadata quorum to have these voters. */
  async form(racks: string, voters: readonly number[]): Promise<void> {
    for (const [index, rack] of [...racks].entries()) {
      const settings = {
        ...(index > 0 && { 'peer.join': 'h1:9192' }),
        ...(rack !== '-' && { 'broker.rack': rack }),
      }
      await this.done(this.start(index + 1, index + 1, settings))
    }
    await this.eventually(async () => `${await this.voters(1)}` === `${voters}`)
  }

  async stop(...ids: number[]): Promise<void> {
    const brokers = ids.map((id) => this.running.get(id)!.broker)
    for (const id of ids) this.running.delete(id)
    await this.done(Promise.all(brokers.map((broker) => broker.stop())))
  }

  clientOf(id: number): WireClient {
    return this.running.get(id)!.client
  }

  done<T>(work: Promise<T>): Promise<T> {
    return advanceUntilSettled(this.environment, work, { stepMs: STEP_MS })
  }

  pass(ms: number): Promise<void> {
    const { environment } = this
    const endMs = environment.monotonicMs() + ms
    return until(() => environment.monotonicMs() >= endMs, { environment, stepMs: STEP_MS })
  }

  async eventually(condition: () => Promise<boolean>): Promise<void> {
    while (!(await this.done(condition()))) await this.pass(100)
  }

  async voters(id: number): Promise<number[]> {
    const topics = [{ topicName: '__cluster_metadata', partitions: [{ partitionIndex: 0 }] }]
    const response = await this.clientOf(id).call('DescribeQuorum', 2, { topics })
    return (response.topics[0]?.partitions[0]?.currentVoters ?? []).map(({ replicaId }) => replicaId).sort()
  }

  /** Waits until broker `id` lists exactly the running brokers, at their current client ports. */
  listsRunning(id: number): Promise<void> {
    const expected = [...this.running].map(([node, { broker }]) => `${node}:${broker.port}`).sort()
    return this.eventually(async () => {
      const { brokers } = await this.clientOf(id).call('Metadata', 9, {
        ...defaultMetadataRequest(),
        topics: [],
      })
      return `${brokers.map(({ nodeId, port }) => `${nodeId}:${port}`).sort()}` === `${expected}`
    })
  }

  /** Waits until the leader of a partition, as broker `id` reports it, accepts a record. Returns that leader. */
  async write(id: number, topic: string, index = 0): Promise<number> {
    let leaderId = -1
    await this.eventually(async () => {
      const request = { ...defaultMetadataRequest(), topics: [{ topicId: '\0'.repeat(16), name: topic }] }
      const { topics } = await this.clientOf(id).call('Metadata', 9, request as never)
      leaderId = topics[0]?.partitions.find(({ partitionIndex }) => partitionIndex === index)?.leaderId ?? -1
      if (!this.running.has(leaderId)) return false
      return (await produce(this.clientOf(leaderId), topic, batchOf(['v']), { index })).errorCode === 0
    })
    return leaderId
  }

  /** Creates a topic through broker `id`, and writes to each of its partitions. */
  async createAndWrite(
    id: number,
    topic: string,
    partitions: number,
    replicationFactor: number,
  ): Promise<void> {
    expect(
      await this.done(createTopics(this.clientOf(id), [topic], {}, { partitions, replicationFactor })),
    ).toBe(0)
    for (let index = 0; index < partitions; index++) await this.write(id, topic, index)
  }
}

let cluster: NetworkedCluster

afterEach(() => cluster.stop(...cluster.running.keys()))

test('a broker without a link to the controller serves clients, also after a restart', async () => {
  cluster = new NetworkedCluster()
  await cluster.form('---', [1, 2, 3])
  cluster.network.cut('h1', 'h3')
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
}, 30_000)

test('the cluster survives the loss of the rack whose brokers joined first', async () => {
  cluster = new NetworkedCluster()
  await cluster.form('aabc', [1, 3, 4])
  for (const host of ['h1', 'h2']) for (const other of ['h3', 'h4']) cluster.network.cut(host, other)
  await cluster.pass(7000 + 2 * SESSION_MS)
  await cluster.createAndWrite(3, 'after', 1, 2)
}, 30_000)

test('five brokers have five voters, and the last two keep a quorum when three stop one by one', async () => {
  cluster = new NetworkedCluster()
  await cluster.form('-----', [1, 2, 3, 4, 5])
  for (const id of [2, 3, 4]) await cluster.stop(id)
  await cluster.pass(2 * SESSION_MS)
  await cluster.createAndWrite(5, 'after', 1, 2)
}, 30_000)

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
}, 30_000)
