import { once } from 'node:events'
import { createServer } from 'node:http'
import { type AddressInfo, createServer as createTcpServer } from 'node:net'
import moment from 'moment-timezone'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { systemEnvironment } from '../../../src/base/environment.ts'
import { BUILT_IN_SERVICES } from '../../../src/broker/service-host/hosted-services.ts'
import { alterConfigs } from '../../../src/kafka-client/admin/config-admin.ts'
import { createTopic } from '../../../src/kafka-client/admin/topic-admin.ts'
import { ClientError } from '../../../src/kafka-client/client-error.ts'
import { Connection } from '../../../src/kafka-client/connection/connection.ts'
import type { ResponseOf } from '../../../src/protocol/api.ts'
import { defaultMetadataResponse } from '../../../src/protocol/generated/metadata.ts'
import { FakeBroker, type FakeHandlers } from '../../support/fakes/fake-broker.ts'
import { eventually, LinkedCluster } from '../../support/fixtures/linked-cluster.ts'

const CLUSTER_ID = 'hostile'
type Address = { readonly host: string; readonly port: number }

/** Starts a source without topics that advertises `brokers()`. */
async function startSource(handlers: FakeHandlers = {}, brokers = (own: Address) => [own]) {
  const source: FakeBroker = await FakeBroker.listen({
    Metadata: () => ({
      ...defaultMetadataResponse(),
      clusterId: CLUSTER_ID,
      brokers: brokers(source.address).map((address, nodeId) => ({ ...address, nodeId, rack: null })),
    }),
    DescribeConfigs: () => ({ throttleTimeMs: 0, results: [] }),
    ListGroups: () => listOf([]),
    ...handlers,
  })
  onTestFinished(() => source.close())
  return { source, bootstrap: [`127.0.0.1:${source.address.port}`] }
}

function listOf(groupIds: readonly string[]): ResponseOf<'ListGroups'> {
  const groups = groupIds.map((groupId) => ({ groupId, protocolType: '', groupState: '', groupType: '' }))
  return { throttleTimeMs: 0, errorCode: 0, groups }
}

async function check({ api }: LinkedCluster, bootstrap: readonly string[], more = {}): Promise<string> {
  return JSON.stringify(
    (await api.call('POST', '/v1/links/l/check', { bootstrap, topics: ['*'], ...more })).body,
  )
}

describe('a hostile source', () => {
  it('cannot make a check read another cluster, such as this one', async () => {
    const local = await LinkedCluster.start()
    await local.create('payroll')
    const target = { host: '127.0.0.1', port: local.api.brokers[0]!.port }
    // The first response lets the check learn the cluster ID from the source itself.
    let count = 0
    const { bootstrap } = await startSource({}, (own) => [count++ === 0 ? own : target])
    expect(await check(local, bootstrap, { prefix: 'x.' })).toContain('but link l reads cluster hostile')
  })

  it('cannot make the brokers buffer large responses from all the brokers that it lists', async () => {
    const local = await LinkedCluster.start()
    const { bootstrap, source } = await startSource({}, (own) => Array(50).fill(own))
    const padded = Buffer.alloc(8_000_000)
    // The length of the empty list of groups.
    padded[11] = 1
    source.handlers.ListGroups = (_, { correlationId }) => {
      padded.writeInt32BE(correlationId)
      return { raw: padded }
    }
    expect(await check(local, bootstrap)).toContain('responses need more than')
    const sizePrefix = Buffer.alloc(4)
    sizePrefix.writeInt32BE(60_000_000)
    const server = createTcpServer((socket) =>
      socket.on('error', () => {}).once('data', () => socket.write(sizePrefix)),
    )
    await once(server.listen(0, '127.0.0.1'), 'listening')
    onTestFinished(() => void server.close())
    const { port } = server.address() as AddressInfo
    expect(await check(local, [`127.0.0.1:${port}`])).toContain('response to ApiVersions has 60000000 bytes')
  })

  it('cannot send many long names, which make lookups quadratic', async () => {
    const names = Array.from({ length: 50 }, (_, index) => `${index}`.padStart(20_000, 'x'))
    const { bootstrap } = await startSource({ ListGroups: () => listOf(names) })
    expect(await check(await LinkedCluster.start(), bootstrap, { groups: ['g'] })).toContain(
      'too many strings',
    )
  })

  it('gets an ordinary error for an invalid advertised port', async () => {
    const options = { environment: systemEnvironment, clientId: '', connectTimeoutMs: 1, requestTimeoutMs: 1 }
    for (const port of [-1, 70_000])
      await expect(Connection.open({ ...options, address: { host: '127.0.0.1', port } })).rejects.toThrow(
        ClientError,
      )
  })

  it("cannot use up the cluster's partitions", async () => {
    const [source, local] = await Promise.all([
      LinkedCluster.start(),
      LinkedCluster.start({ settings: { 'max.broker.partitions': '100' } }),
    ])
    await source.create('orders')
    await local.mirror(source, '--topics * --groups none')
    const left = 100 - local.api.brokers[0]!.broker.mirrors.dependencies.metadata.image.partitionCount
    await createTopic(source.kafka, { name: 'wide', partitions: left })
    await local.expectProblem('wide', /90% of max.broker.partitions/)
    await local.create('own')
  })

  it('cannot direct delayed records to a topic that the link does not select', async () => {
    const [source, local] = await Promise.all([LinkedCluster.start(), LinkedCluster.start()])
    await source.create('shop.later')
    await local.mirror(source, '--topics shop.*')
    const configs = { 'delayed.target': 'payroll', 'retention.ms': '-1' }
    await alterConfigs(source.kafka, { kind: 'topic', name: 'shop.later' }, new Map(Object.entries(configs)))
    await eventually(async () => expect((await local.configs('shop.later'))['retention.ms']).toBe('-1'))
    expect(await local.configs('shop.later')).not.toHaveProperty(['delayed.target'])
    expect(await check(local, [source.address], { topics: ['shop.*'] })).toContain(
      'not copied: delayed.target',
    )
  })
})

describe('a user with a link', () => {
  it('leaves an audit event for each address that a broker contacts, and learns no hidden topic names', async () => {
    const [source, local] = await Promise.all([
      LinkedCluster.start(),
      LinkedCluster.start({ isSecured: true }),
    ])
    await Promise.all([source.create('payroll'), source.create('missing'), local.create('payroll')])
    const rules = [{ principal: 'User:alice', operation: 'alter', type: 'cluster', name: 'kafka-cluster' }]
    await local.api.call('POST', '/v1/access/rules', { rules })
    const definition = { bootstrap: [source.address], topics: ['*'] }
    const { body } = await local.api.call<{ problems: { name: string; message: string }[] }>(
      'POST',
      '/v1/links/l/check',
      definition,
      'alice',
    )
    const messageOf = (topic: string) =>
      body.problems.find(({ name }) => name === topic)!.message.replace(topic, '')
    expect(messageOf('payroll')).toBe(messageOf('missing'))
    await local.api.call('PUT', '/v1/links/l', { ...definition, bootstrap: ['127.0.0.1:1'] }, 'alice')
    await eventually(async () => {
      const events = JSON.stringify((await local.api.call('GET', '/v1/audit-events')).body)
      for (const address of [source.address, '127.0.0.1:1']) expect(events).toContain(`"${address}"`)
    })
  })
})

describe('a hostile cluster that shares services', () => {
  /** Links `services` to a server that responds with the result of `respond`. */
  async function startPeer(services: object, respond: () => string) {
    const [local, { bootstrap }] = await Promise.all([
      LinkedCluster.start({ services: BUILT_IN_SERVICES }),
      startSource(),
    ])
    const server = createServer((_, response) => response.end(respond()))
    await once(server.listen(0, '127.0.0.1'), 'listening')
    onTestFinished(() => void server.close())
    const urls = [`http://127.0.0.1:${(server.address() as AddressInfo).port}`]
    const saved = await local.api.call('PUT', '/v1/links/l', { bootstrap, services: { urls, ...services } })
    expect(saved.status, JSON.stringify(saved.body)).toBe(200)
    return local
  }
  const failure = (text: string) => ({ services_status: [{ error: expect.stringContaining(text) }] })
  const pageOf = (counters: readonly object[]) =>
    JSON.stringify({ counters, cursor: [], hasMore: false, error: null, lineage: [CLUSTER_ID] })
  const counterOf = (name: string, parts: readonly unknown[], resetCount = 0) => ({
    name,
    parts,
    resetCount,
    uniques: '',
  })
  const ONE = ['x', { epoch: 1, up: 1, down: 0 }]

  it.each([
    ['very many values', `{"a":"\\\\","b":[${'{},'.repeat(1_300_000)}{}]}`],
    ['very long keys', `{${`"${'k'.repeat(17_000)}":0,`.repeat(100)}"a":0}`],
  ])('cannot block the event loop with a response of %s', async (_, hostileBody) => {
    let body = pageOf([])
    const local = await startPeer({ counters: ['web'] }, () => body)
    const parse = vi.spyOn(JSON, 'parse')
    onTestFinished(() => parse.mockRestore())
    body = hostileBody
    await local.expectStatus(failure('invalid or oversized'))
    expect(parse.mock.calls.filter(([text]) => text.length > 1_000_000).length).toBe(0)
  })

  it('cannot stop a namespace with one counter, also not in the clusters that it reaches indirectly', async () => {
    const expensive = Array(1_000).fill(ONE)
    let body = pageOf([])
    const local = await startPeer({ counters: ['web'] }, () => body)
    // A reset in an honest cluster takes the highest valid `resetCount` out of range.
    body = pageOf([
      counterOf('reset', [ONE], 2 ** 48 + 1),
      counterOf('slow', expensive),
      counterOf('home', [ONE]),
    ])
    await local.expectStatus(failure('invalid counter'))
    const read = async (name: string) =>
      (await local.api.call('GET', `/v1/counters/web/${name}`)).body['value']
    expect(await Promise.all(['reset', 'slow', 'home'].map(read))).toEqual([undefined, undefined, '1'])
  })

  it('cannot make a broker create a time zone formatter for each rule of each response', async () => {
    const rule = {
      limit: 1,
      algorithm: 'fixed_window',
      window: 'day',
      zone: 'Europe/Berlin',
      mode: 'eventual',
    }
    const rules = Array.from({ length: 1_000 }, (_, index) => ({
      rule: { ...rule, keys: 10_000_000, name: `r${index}` },
      overrideHashes: [],
    }))
    const body = JSON.stringify({ nowMs: 1, version: 'v', rules, keyResults: [], lineage: [CLUSTER_ID] })
    const unpack = vi.spyOn(moment.tz, 'unpack')
    onTestFinished(() => unpack.mockRestore())
    const local = await startPeer({ limits: ['global'] }, () => body)
    await local.expectStatus({ services_status: [{ sync_age_seconds: expect.any(Number) }] })
    expect(unpack.mock.calls.length).toBeLessThan(5)
  })
})
