import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { MetadataNode } from '../../../src/broker/metadata/metadata-node.ts'
import { alterConfigs } from '../../../src/kafka-client/admin/config-admin.ts'
import { addPartitions } from '../../../src/kafka-client/admin/partition-admin.ts'
import { deleteTopic, findTopic } from '../../../src/kafka-client/admin/topic-admin.ts'
import { openNegotiated } from '../../../src/kafka-client/connection/version-negotiation.ts'
import { fetchCommittedOffsets } from '../../../src/kafka-client/consume/committed-offsets.ts'
import { GroupConsumer } from '../../../src/kafka-client/consume/group-consumer.ts'
import { offsetsAt } from '../../../src/kafka-client/consume/offset-lookup.ts'
import { Producer } from '../../../src/kafka-client/produce/producer.ts'
import { TransactionalProducer } from '../../../src/kafka-client/produce/transactional-producer.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { runCli } from '../../support/clients/run-cli.ts'
import { eventually, FAST_SYNC, LinkedCluster } from '../../support/fixtures/linked-cluster.ts'
import { MemoryBackups } from '../../support/fixtures/memory-backups.ts'
import { packageRoot } from '../../support/runtime/package-root.ts'

/** The fields of Metadata and DescribeConfigs responses that a hostile source changes. */
type Response = { topics: object[]; results: { configs: object[] }[] }

const PROMOTE = 'promote l --quiet-period 0s'
const failure = (message: RegExp) => ({ exitCode: 1, text: expect.stringMatching(message) })

/** Starts a source with five records in `orders`, and an empty target. */
async function startPair(target: Parameters<typeof LinkedCluster.start>[0] = {}) {
  const pair = await Promise.all([LinkedCluster.start(), LinkedCluster.start(target)])
  await pair[0].create('orders', 5)
  return pair
}

async function joinGroup({ kafka }: LinkedCluster, groupId: string): Promise<GroupConsumer> {
  const consumer = new GroupConsumer(kafka, { groupId, topics: ['orders'], start: { kind: 'earliest' } })
  await eventually(async () => expect(await consumer.poll(20)).not.toEqual([]))
  return consumer
}

/** Returns broker dependencies under which `intercept` sees, and may change, every response of a source. */
function intercepting(intercept: (api: string, response: Response) => unknown) {
  const openSourceConnection: typeof openNegotiated = async (...args) => {
    const connection = await openNegotiated(...args)
    const request = connection.request.bind(connection)
    connection.request = async (api, ...rest) => {
      const response = await request(api, ...rest)
      await intercept(api, response as unknown as Response)
      return response
    }
    return connection
  }
  return { dependencies: { openSourceConnection } }
}

function dropLeaders({ topics }: Response, topic: string): void {
  for (const { name, partitions } of topics as { name: string; partitions: { leaderId: number }[] }[])
    if (name === topic) for (const partition of partitions) partition.leaderId = -1
}

describe('the sync', () => {
  it('keeps copied offsets beyond their retention, without the source and after a failover', async () => {
    let aheadMs = 0
    const environment = {
      ...FAST_SYNC,
      wallMs: () => FAST_SYNC.wallMs() + aheadMs,
      monotonicMs: () => FAST_SYNC.monotonicMs() + aheadMs,
    }
    const settings = { 'offsets.retention.minutes': '1', 'offsets.retention.check.interval.ms': '20' }
    const [a, b] = await startPair({ settings, dependencies: { environment } })
    await b.create('own')
    const passRetention = async () => {
      await b.commit('g', 'own', 0)
      aheadMs += 61_000
      await b.expectOffsets('g', { orders: 3 })
    }
    await a.commit('g', 'orders', 3)
    await b.mirror(a)
    await b.expectOffsets('g', { orders: 3 })
    // As after a failback, the offset is that of a local consumer.
    await b.commit('g', 'orders', 3)
    await b.nextRound()
    await a.api.stop()
    await passRetention()
    expect(await b.link('failover l')).toMatchObject({ exitCode: 0 })
    await passRetention()
    expect(await b.link('delete l')).toMatchObject({ exitCode: 0 })
    await eventually(async () => {
      aheadMs += 61_000
      expect(await b.offsets('g')).toEqual({})
    })
  })

  it('skips the records that Kafka Streams has deleted from a repartition topic, and no others', async () => {
    const [a, b] = await Promise.all([LinkedCluster.start(), LinkedCluster.start()])
    const topics = { 'app-repartition': '-1', 'expiring-repartition': '60000', orders: '-1' }
    for (const [name, ms] of Object.entries(topics)) await a.create(name, 2, { 'retention.ms': ms })
    await b.mirror(a)
    await b.link('pause l')
    for (const name of Object.keys(topics)) {
      for (const count of [4, 1]) await a.produce(name, count)
      const partitions = [{ partitionIndex: 0, offset: 6 }]
      await a.kafka.sendToAny('DeleteRecords', { timeoutMs: 5_000, topics: [{ name, partitions }] })
    }
    await b.link('resume l')
    const states = ['mirroring', 'overtaken', 'overtaken'].map((state) => ({ partitions: [{ state }] }))
    await b.expectStatus({ mirror_topics: states })
    expect(await b.link(`${PROMOTE} --timeout 1h`)).toMatchObject(
      failure(/cannot promote .* partition 0 is overtaken/),
    )
    expect(await b.link(`${PROMOTE} --topics app-repartition`)).toMatchObject({ exitCode: 0 })
    expect(await b.produce('app-repartition')).toBe(7)
  })

  it('copies new topics, partitions and allowed configs, including the defaults of the source', async () => {
    const [a, b] = await Promise.all([
      LinkedCluster.start({ settings: { 'log.retention.ms': '-1' } }),
      LinkedCluster.start(),
    ])
    await a.create('orders', 5, {
      'cleanup.policy': 'compact',
      durability: 'cached',
      'min.insync.replicas': '1',
    })
    await a.create('other')
    await b.mirror(a, '--topics o* --exclude other --prefix a.')
    const configs = await b.configs('a.orders')
    expect(Object.keys(configs).filter((name) => !name.startsWith('mirror.'))).toEqual([
      'cleanup.policy',
      'retention.ms',
    ])
    await a.create('origins', 1)
    await addPartitions(a.kafka, 'orders', 3)
    await alterConfigs(
      a.kafka,
      { kind: 'topic', name: 'orders' },
      new Map([
        ['cleanup.policy', null],
        ['retention.ms', '86400000'],
      ]),
    )
    await eventually(async () => {
      expect(await b.topics()).toEqual(['a.orders', 'a.origins'])
      expect((await findTopic(b.kafka, 'a.orders')).partitions).toHaveLength(3)
      expect(await b.configs('a.orders')).toEqual({
        ...configs,
        'cleanup.policy': undefined,
        'retention.ms': '86400000',
      })
    })
  })

  it('mirrors a locally deleted topic again, and keeps one that the source deletes or re-creates', async () => {
    const [a, b] = await startPair()
    await b.mirror(a)
    await deleteTopic(b.kafka, 'orders')
    await b.expectStatus({ mirror_topics: [{ partitions: [{ end_offset: 5 }] }] })
    await deleteTopic(a.kafka, 'orders')
    await b.expectProblem('orders', /the source does not have it/)
    await a.create('orders', 9, { 'retention.ms': '1000000' })
    await a.commit('g', 'orders', 2)
    await b.expectProblem('orders', /created it again/)
    await b.nextRound()
    expect(await b.configs('orders')).not.toHaveProperty(['retention.ms'])
    expect(await b.offsets('g')).toEqual({})
    expect((await runCli(b.api.brokers[0]!.port, 'cluster health')).out).toContain(
      'link l does not copy everything',
    )
    expect(await (await fetch(`${b.api.httpUrl}/metrics`)).text()).toContain(
      'millrace_link_sync_errors{link="l"} 1',
    )
  })

  it('clamps offsets, keeps their metadata, follows a reset, and never undoes local progress', async () => {
    const [a, b] = await startPair()
    await a.commit('g', 'orders', 99, 'stream time')
    await a.commit('ignored', 'orders', 1)
    await b.mirror(a, '--topics * --groups g')
    await b.expectOffsets('g', { orders: 5 })
    expect(await fetchCommittedOffsets(b.kafka, 'g')).toMatchObject([{ metadata: 'stream time' }])
    await a.commit('g', 'orders', 1)
    await b.expectOffsets('g', { orders: 1 })
    const local = await joinGroup(b, 'g')
    await a.commit('g', 'orders', 2)
    await b.expectProblem('g', /has members in this cluster/)
    await local.close()
    await b.commit('g', 'orders', 4)
    await b.expectProblem('g', /ahead of the source's/)
    expect([await b.offsets('g'), await b.offsets('ignored')]).toEqual([{ orders: 4 }, {}])
  })

  it('warns in a promotion about an offset beyond the end of the source', async () => {
    const [a, b] = await startPair()
    await a.commit('g', 'orders', 99)
    await b.mirror(a)
    expect(await b.link(PROMOTE)).toMatchObject({
      exitCode: 0,
      text: expect.stringMatching(/beyond the end of the log \(orders \[0\] at 99\)/),
    })
    expect(await b.offsets('g')).toEqual({ orders: 5 })
  })

  it('keeps its prefix when all its topics have been promoted one by one', async () => {
    const [a, b] = await startPair()
    await b.mirror(a, '--topics * --prefix a.')
    expect(await b.link('failover l --topics a.orders')).toMatchObject({ exitCode: 0 })
    expect(await b.link('alter l --prefix b.')).toMatchObject(failure(/cannot change the prefix/))
  })

  it('copies nothing while the link is paused or the cluster is fenced', async () => {
    const [a, b] = await startPair()
    await b.mirror(a)
    await b.link('pause l')
    await a.create('second')
    expect(await b.link(PROMOTE)).toMatchObject(failure(/is paused/))
    await eventually(async () => expect((await b.status()).sync_age_seconds).toBeGreaterThan(0.2))
    expect(await b.topics()).toEqual(['orders'])
    await b.link('resume l')
    await b.expectStatus({ topic_count: 2 })
    await b.api.call('PUT', '/v1/cluster/fence', { reason: 'test' })
    await b.expectProblem('l', /fenced/)
    await eventually(async () => expect((await b.status()).sync_age_seconds).toBeGreaterThan(0.2))
  })

  it('is paused in a restored cluster', async () => {
    const [a, b] = await startPair()
    await b.mirror(a)
    const backups = new MemoryBackups()
    await backups.takeFrom(b.api.brokers[0]!)
    const restored = await MemoryBroker.start(
      { 'http.listener': '127.0.0.1:0' },
      { fileSystem: await backups.restore(), environment: FAST_SYNC },
    )
    onTestFinished(() => restored.stop())
    expect((await b.link('show l', restored)).text).toContain('link l: paused')
    expect(await b.link('failover l', restored)).toMatchObject({ exitCode: 0 })
  })
})

describe('link create', () => {
  it('rejects a wrong address, this cluster, an existing topic and an unknown topic, and stores nothing', async () => {
    const [a, b] = await startPair()
    await a.create('fresh')
    await b.create('orders', 1)
    expect(await b.link('add l --from 127.0.0.1:1 --topics *')).toMatchObject(
      failure(/cannot read the source: .*127.0.0.1:1/),
    )
    expect(await b.link(`add l --from ${a.api.httpUrl.slice(7)} --topics *`)).toMatchObject(
      failure(/cannot read the source/),
    )
    expect(await b.link(`add l --from ${b.address} --topics * --prefix x.`)).toMatchObject(
      failure(/the source is this cluster/),
    )
    expect(await b.link(`add l --from ${a.address} --topics *`)).toMatchObject(
      failure(/topic orders: it already exists/),
    )
    expect(await b.link(`check --from ${a.address} --topics fresh,typo`)).toMatchObject(
      failure(/error: topic typo: /),
    )
    expect(await b.topics()).toEqual(['orders'])
    expect((await b.link('list')).text).toContain('there are no links')
  })

  it('skips and reports an odd topic, unless the command names it', async () => {
    const [a, b] = await startPair({ settings: { 'max.broker.partitions': '20' } })
    const long = 'x'.repeat(249)
    await Promise.all([a.create(long), a.create('wide')])
    await addPartitions(a.kafka, 'wide', 19)
    const add = `add l --from ${a.address} --prefix a. --topics`
    expect(await b.link(`${add} orders,wide`)).toMatchObject(failure(/max.broker.partitions/))
    expect(await b.link(`${add} *`)).toMatchObject({
      exitCode: 0,
      text: expect.stringMatching(/topic a.x+: it is skipped.*topic a.wide: it is skipped/s),
    })
    await b.expectStatus({ state: 'degraded', lag_seconds: null, mirror_topics: [{ lag_records: 0 }] })
    expect(await b.link(`${PROMOTE} --timeout 0s`)).toMatchObject(failure(/a.wide/))
    expect(await b.link('update l --exclude x*,wide')).toMatchObject({ exitCode: 0 })
    expect(await b.link(PROMOTE)).toMatchObject({ exitCode: 0 })
  })

  it('lets you change a link while one of its topics has an error', async () => {
    const [a, b] = await startPair()
    await b.mirror(a, '--topics orders')
    await deleteTopic(a.kafka, 'orders')
    expect(await b.link('update l --exclude-groups billing')).toMatchObject({ exitCode: 0 })
    expect(await b.link('update l --topics orders,typo')).toMatchObject(failure(/topic typo/))
  })

  it('does not wait for a topic without a leader', async () => {
    const { dependencies } = intercepting(
      (api, response) => api === 'Metadata' && dropLeaders(response, 'offline'),
    )
    const environment: typeof FAST_SYNC = {
      ...FAST_SYNC,
      setTimer: (ms, call, isPeriodic) =>
        FAST_SYNC.setTimer(ms > 4_000 && ms <= 5_000 ? 500 : ms, call, isPeriodic),
    }
    const [a, b] = await startPair({ dependencies: { ...dependencies, environment } })
    await a.create('offline')
    expect(await b.link(`add l --from ${a.address} --topics *`)).toMatchObject({
      exitCode: 0,
      text: expect.stringContaining('warning: topic offline'),
    })
  })

  it('rejects a chain or a loop, and skips one that forms later', async () => {
    const [[a, b], c] = await Promise.all([startPair(), LinkedCluster.start()])
    await b.mirror(a, '--topics * --prefix a.')
    for (const cluster of [a, c])
      expect(await cluster.link(`add l --from ${b.address} --topics * --prefix x.`)).toMatchObject(
        failure(/a.orders is itself a mirror, and links cannot form chains/),
      )
    await a.link(`add l --from ${b.address} --topics * --exclude a.orders --prefix b.`)
    await a.create('late')
    await a.expectProblem('b.a.late', /cannot form chains/)
    expect(await a.topics()).toEqual(['late', 'orders'])
  })

  it('takes no internal topic, invalid name or invalid config from a hostile source', async () => {
    let names = ['__consumer_offsets', '__millrace_jobs', '__audit', '../up\x1b[2J']
    const [a, b] = await startPair(
      intercepting((api, response) => {
        if (api === 'Metadata' && response.topics.length > 0)
          response.topics.push(...names.map((name) => ({ ...response.topics[0], name, isInternal: false })))
        if (api === 'DescribeConfigs')
          response.results[0]!.configs.push(
            ...['durability', 'retention.ms'].map((name) => ({ name, value: 'victim', configSource: 1 })),
          )
      }),
    )
    expect((await b.link(`check --from ${a.address} --topics *`)).text).toMatch(
      /topic \.\.\/up\?\[2J: it is skipped: Topic name is invalid/,
    )
    names = Array.from({ length: 10_001 }, (_, index) => `t${index}`)
    expect(await b.link(`add l --from ${a.address} --topics *`)).toMatchObject(
      failure(/more than 10000 topics/),
    )
    names = ['__consumer_offsets', '__millrace_jobs', '__audit']
    await b.mirror(a)
    expect((await b.status()).mirror_topics).toMatchObject([{ name: 'orders' }])
    expect(Object.values(await b.configs('orders'))).not.toContain('victim')
  })
})

describe('promotion', () => {
  it('follows the migration guide', async () => {
    const [a, b] = await startPair()
    await a.commit('billing', 'orders', 3)
    const page = readFileSync(join(packageRoot, 'docs/guides/migrate-from-kafka.md'), 'utf8')
    const examples = [...page.matchAll(/^ *\$ millrace link (.*)\n((?: *[^`$ \n].*\n)*)/gm)]
    expect(examples.map(([, args]) => args!.split(' ')[0])).toEqual(['check', 'create', 'promote', 'verify'])
    const linesOf = (text: string) =>
      text
        .replace(/[\d.]+ \w?i?B\b/, 'SIZE')
        .split('\n')
        .map((line) => line.trim().replace(/ +/g, ' '))
        .filter(Boolean)
        .sort()
    for (const [, args, output] of examples) {
      if (args!.startsWith('promote')) await b.expectOffsets('billing', { orders: 3 })
      const { text } = await b.link(
        args!.replace('kafka.example:9092', a.address).replace('promote', 'promote --quiet-period 0s'),
      )
      expect(linesOf(text)).toEqual(linesOf(output!))
    }
    expect(await b.produce('orders')).toBe(5)
    expect(await b.link('remove kafka')).toMatchObject({ exitCode: 0 })
  })

  it('waits for consumers, transactions and producers, and then copies the last offsets', async () => {
    let onListGroups: () => unknown = () => {}
    const [a, b] = await startPair(intercepting((api) => api === 'ListGroups' && onListGroups()))
    await b.mirror(a)
    await a.commit('g', 'orders', 1)
    const consumer = await joinGroup(a, 'g')
    expect(await b.link(`${PROMOTE} --timeout 0s`)).toMatchObject(failure(/group g: it still has members/))
    await consumer.close()
    const transaction = await TransactionalProducer.open(a.kafka, 't', 60_000)
    await transaction.send('orders', { value: Buffer.from('x') })
    expect(await b.link(`${PROMOTE} --timeout 0s`)).toMatchObject(failure(/open transaction/))
    await transaction.commit('g', [{ topic: 'orders', partition: 0, offset: 4, metadata: '' }])
    onListGroups = () => a.produce('orders')
    expect(await b.link(`${PROMOTE} --timeout 0s`)).toMatchObject(failure(/producers are still writing/))
    await expect(b.produce('orders')).rejects.toThrow(/POLICY_VIOLATION/)
    expect(await b.link('remove l')).toMatchObject(failure(/still has 1 mirror topics/))
    onListGroups = () => {}
    expect(await b.link(PROMOTE)).toMatchObject({ exitCode: 0 })
    expect(await b.offsets('g')).toEqual({ orders: 4 })
    expect(await b.produce('orders')).toBe(await a.produce('orders'))
    expect(await b.link(PROMOTE)).toMatchObject({ exitCode: 0 })
  })

  it('waits for the groups that no broker of the source lists, because they have no coordinator', async () => {
    let isOffline = true
    const [a, b] = await startPair(
      intercepting((api, response) => {
        if (isOffline && api === 'Metadata') dropLeaders(response, '__consumer_offsets')
        if (isOffline && api === 'ListGroups') Object.assign(response, { groups: [] })
      }),
    )
    await a.commit('g', 'orders', 3)
    await b.mirror(a)
    expect(await b.link(`${PROMOTE} --timeout 0s`)).toMatchObject(failure(/no coordinator/))
    isOffline = false
    expect(await b.link(PROMOTE)).toMatchObject({ exitCode: 0 })
    expect(await b.offsets('g')).toEqual({ orders: 3 })
  })

  it('does not trust a list of groups during which a coordinator has moved', async () => {
    let isMoving = true
    let leaderEpoch = 100
    const [a, b] = await startPair(
      intercepting((api, response) => {
        if (isMoving && api === 'ListGroups') {
          Object.assign(response, { groups: [] })
          leaderEpoch++
        }
        const topics = api === 'Metadata' ? (response.topics as { name: string; partitions: object[] }[]) : []
        for (const partition of topics.find(({ name }) => name === '__consumer_offsets')?.partitions ?? [])
          Object.assign(partition, { leaderEpoch })
      }),
    )
    await a.commit('g', 'orders', 3)
    await b.mirror(a)
    for (const command of [`${PROMOTE} --timeout 0s`, 'verify l'])
      expect(await b.link(command)).toMatchObject(failure(/coordinator of the source has just moved/))
    isMoving = false
    expect(await b.link(PROMOTE)).toMatchObject({ exitCode: 0 })
    expect(await b.offsets('g')).toEqual({ orders: 3 })
  })

  it("waits until another broker of the source confirms a partition's leader", async () => {
    let isrNodes = [1, 2]
    const [a, b] = await startPair(
      intercepting((api, { topics }) => {
        for (const { partitions } of api === 'Metadata' ? (topics as { partitions: object[] }[]) : [])
          for (const partition of partitions) Object.assign(partition, { replicaNodes: [1, 2], isrNodes })
      }),
    )
    await b.mirror(a)
    expect(await b.link(`${PROMOTE} --timeout 0s`)).toMatchObject(failure(/confirms its leader/))
    isrNodes = [1]
    expect(await b.link(PROMOTE)).toMatchObject({ exitCode: 0 })
  })

  it('names a skipped topic in a failover, also after the source has gone down', async () => {
    const [a, b] = await startPair()
    await b.mirror(a)
    for (const cluster of [b, a]) await cluster.create('taken', 1)
    await b.expectProblem('taken', /already exists/)
    await a.api.stop()
    await b.expectProblem('l', /failed to copy topics/)
    expect((await b.link('failover l')).text).toContain('topic taken: it already exists')
  })

  it('rejects a delay topic, whose pending records only the source can deliver', async () => {
    const [a, b] = await startPair()
    await a.create('later', 1, { 'delayed.target': 'orders' })
    await a.create('unused', 0, { 'delayed.target': 'orders' })
    await b.mirror(a)
    expect(await b.link(`${PROMOTE} --timeout 0s`)).toMatchObject(failure(/topic later: .*pending/))
    expect(await b.link('failover l --topics later')).toMatchObject({ exitCode: 0 })
    expect(await b.link(PROMOTE)).toMatchObject({ exitCode: 0 })
  })

  it('copies offsets and configs that no periodic round has seen', async () => {
    const [a, b] = await startPair({
      dependencies: {
        environment: {
          ...FAST_SYNC,
          setTimer: (ms, call, isPeriodic) => FAST_SYNC.setTimer(isPeriodic ? 1e6 : ms, call),
        },
      },
    })
    await b.mirror(a)
    await a.commit('g', 'orders', 4)
    await a.create('late', 2, { 'retention.ms': '-1' })
    expect(await b.link(PROMOTE)).toMatchObject({ exitCode: 0 })
    expect([await b.offsets('g'), await b.configs('late'), await b.produce('late')]).toEqual([
      { orders: 4 },
      { 'retention.ms': '-1' },
      2,
    ])
  })

  it('never touches a promoted topic or its offsets again, while the others continue', async () => {
    const [a, b] = await startPair()
    await a.create('other', 1)
    await b.mirror(a)
    expect(await b.link(`${PROMOTE} --topics typo`)).toMatchObject({ exitCode: 3 })
    expect(await b.link(`${PROMOTE} --topics orders`)).toMatchObject({ exitCode: 0 })
    await a.commit('g', 'orders', 2)
    await a.commit('g', 'other', 1)
    await b.expectOffsets('g', { other: 1 })
    await deleteTopic(b.kafka, 'orders')
    await b.nextRound()
    expect(await b.topics()).toEqual(['other'])
    await b.expectStatus({ state: 'mirroring', problems: [] })
  })

  it('fails over without the source, and fails back only the topics that have not diverged', async () => {
    let isCut = false
    const [a, b] = await startPair(intercepting(() => isCut && new Promise(() => {})))
    await a.create('tail', 1)
    await b.mirror(a)
    isCut = true
    await a.produce('tail')
    expect(await b.link('failover l')).toMatchObject({
      exitCode: 0,
      text: expect.stringMatching(
        /group offsets were not checked.*the failover lost up to \d+ s of records/s,
      ),
    })
    await b.produce('orders', 2)
    await b.produce('tail', 3)
    await b.commit('g', 'orders', 6)
    expect(await a.link(`add l --from ${b.address} --topics *`)).toMatchObject(failure(/already exists/))
    expect(await a.link(`add l --from ${b.address} --topics * --attach`)).toMatchObject(
      failure(/topic tail: partition 0 has diverged/),
    )
    expect(await a.configs('orders')).toEqual({})
    await a.mirror(b, '--topics * --exclude tail --attach')
    expect(await a.link(PROMOTE)).toMatchObject({ exitCode: 0 })
    expect([await a.produce('orders'), await a.produce('tail'), await a.offsets('g')]).toEqual([
      7,
      2,
      { orders: 6 },
    ])
  })

  it('is completed by the next controller, and works through any broker', async () => {
    const [a, b] = await startPair({ brokerCount: 3, settings: { 'default.replication.factor': '3' } })
    const [first, second] = b.api.brokers
    expect(await b.link(`add l --from ${a.address} --topics *`, second)).toMatchObject({ exitCode: 0 })
    await b.expectStatus({ state: 'mirroring', lag_records: 0 })
    expect((await b.link('show l', second)).text).toContain('link l: mirroring')
    const { body } = await b.api.call('POST', '/v1/links/l/pause')
    expect(body).toMatchObject({ state: 'paused' })
    const failover = b.link('failover l', second)
    await first!.stop()
    expect(await failover).toMatchObject({ exitCode: 0 })
    expect((await runCli(second!.port, 'produce orders', { input: ['x\n'] })).exitCode).toBe(0)
  })

  it('is completed after a restart that follows its decision', async () => {
    const [a, b] = await startPair()
    await b.mirror(a)
    const [broker] = b.api.brokers
    const submitLocal = MetadataNode.prototype.submitLocal
    const crash = vi.spyOn(MetadataNode.prototype, 'submitLocal').mockImplementation(async function (
      this: MetadataNode,
      command,
    ) {
      return command.kind === 'alter-configs' && command.alterations[0]?.mirror
        ? null
        : submitLocal.call(this, command)
    })
    onTestFinished(() => crash.mockRestore())
    expect(await b.link(`${PROMOTE} --timeout 0s`)).toMatchObject({ exitCode: 1 })
    await b.expectStatus({ state: 'promoting' })
    await Promise.all([a.api.stop(), broker!.stop()])
    crash.mockRestore()
    await broker!.restart()
    b.kafka = await b.api.kafka()
    await b.expectStatus({ state: 'promoted' })
    expect(await b.produce('orders')).toBe(5)
  })
})

it('mirrors, promotes and serves records whose timestamps are in nanoseconds', async () => {
  const [a, b] = await Promise.all([LinkedCluster.start(), LinkedCluster.start()])
  await a.create('orders', 0, {
    'message.timestamp.after.max.ms': '9223372036854775807',
    'cleanup.policy': 'compact,delete',
  })
  const timestamps = [Date.now(), Date.now() * 1e6, 2 ** 63, Date.now()]
  const producer = new Producer(a.kafka, { idempotent: true })
  for (const [index, timestamp] of timestamps.entries())
    await producer.send('orders', {
      key: Buffer.from([index]),
      value: Buffer.from('v'),
      partition: 0,
      timestampMs: timestamp,
    })
  await producer.close()
  await b.mirror(a)
  expect(await b.link(PROMOTE)).toMatchObject({ exitCode: 0 })
  await b.api.brokers[0]!.restart()
  // Such a timestamp starts a new segment, and a response ends with its segment.
  for (const [offset, timestamp] of timestamps.entries()) {
    const { body } = await b.api.call('GET', `/v1/topics/orders/partitions/0/records?offset=${offset}`)
    expect(body['records']).toContainEqual(expect.objectContaining({ offset, timestamp }))
  }
  const partition = { topic: 'orders', partition: 0 }
  const found = await offsetsAt(await b.api.kafka(), [partition], { kind: 'timestamp', timestampMs: 2 ** 52 })
  expect([...found.values()]).toEqual([1])
})
