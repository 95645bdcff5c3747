import { EventEmitter, once } from 'node:events'
import { readFileSync } from 'node:fs'
import { beforeAll, expect, it, onTestFinished } from 'vitest'
import { claimRestoredTerm } from '../../../src/backup/restore/restored-term.ts'
import { systemEnvironment } from '../../../src/base/environment.ts'
import type { HttpSender } from '../../../src/base/http-sender.ts'
import { SERVICES } from '../../../src/extensions/services.ts'
import {
  defaultInitProducerIdRequest,
  defaultJoinGroupRequest,
} from '../../../src/protocol/generated/index.ts'
import { batchLeaderEpoch } from '../../../src/protocol/record-batch.ts'
import { writeFileAndSync } from '../../../src/storage/files/file-system.ts'
import { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { StoreError } from '../../../src/storage/objects/object-store.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { batchOf, createTopics, fetchOne, produce } from '../../support/clients/kafka-request-helpers.ts'
import { TransactionalClient } from '../../support/clients/transactional-client.ts'
import { CounterFixture, mergeOf } from '../../support/fixtures/counter-fixture.ts'
import { MemoryBackups } from '../../support/fixtures/memory-backups.ts'

const SETTINGS = {
  'http.listener': '127.0.0.1:0',
  'webhook.portal.url': 'https://portal.example',
  'offsets.topic.num.partitions': '1',
  'transaction.state.log.num.partitions': '1',
}
const KEY_PATH = '/data/secrets.key'
let clusterCount = 0

/** Starts a cluster whose clock is, by default, 10 minutes behind that of its predecessor. */
async function startCluster(fileSystem = new MemoryFileSystem(), behindMs = clusterCount++ * 600_000) {
  const deliveries = new EventEmitter()
  const sender: HttpSender = {
    async send({ body, headers }) {
      deliveries.emit(/order-\d+/.exec(String(body))![0], headers['webhook-id'])
      return { status: 204, headers: {}, body: '' }
    },
    validateUrl: async () => null,
    close: async () => {},
  }
  const environment = { ...systemEnvironment, wallMs: () => Date.now() - behindMs }
  const services = await Promise.all(SERVICES.map(async ({ load }) => (await load()).clone()))
  const broker = await MemoryBroker.start(SETTINGS, { fileSystem, environment, services, sender })
  async function http(method: string, path: string, body?: object) {
    const content = body && { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }
    const response = await fetch(`${broker.httpUrl}/v1/${path}`, { method, ...content })
    const text = await response.text()
    expect(response.ok, `${path}: ${text}`).toBe(true)
    return { ...JSON.parse(text), etag: response.headers.get('etag') }
  }
  const wire = await broker.connect()
  await createTopics(wire, ['orders', 'other'])
  return { broker, wire, http, deliveries }
}

/** Makes a cluster issue an identity. `serial` differs in every call. */
type Issue = (cluster: Awaited<ReturnType<typeof startCluster>>, serial: number) => Promise<string | number>

const etagOf =
  (path: string, bodyOf: (serial: number) => object): Issue =>
  async ({ http }, serial) =>
    (await http('PUT', path, bodyOf(serial))).etag

/** The identities that leave a cluster, by issuer. Numbers must increase, and strings must not repeat. */
const IDENTITIES: Readonly<Record<string, Readonly<Record<string, Issue>>>> = {
  kafka: {
    'Topic ID': async ({ wire, broker }, serial) => {
      await createTopics(wire, [`topic-${serial}`])
      const snapshot = await broker.broker.clusterSnapshots.take({ isPartial: false })
      return 'rejected' in snapshot ? '' : snapshot.partitions.at(-1)!.topicId
    },
    'Leader epoch': async ({ wire }) => {
      const { baseOffset } = await produce(wire, 'other', batchOf(['value']))
      const { records } = await fetchOne(wire, 'other', { fetchOffset: baseOffset })
      return batchLeaderEpoch(records!, 0) * 1000 + baseOffset
    },
    'Producer ID': async ({ wire }) => {
      const request = { ...defaultInitProducerIdRequest(), transactionalId: null }
      return String((await wire.call('InitProducerId', 4, request)).producerId)
    },
    'Producer epoch': async ({ wire }) => {
      const client = new TransactionalClient(wire, 'writer')
      await client.findCoordinators('group')
      const { producerId, producerEpoch } = await client.init()
      return `${producerId}:${producerEpoch}`
    },
    'Group member ID': async ({ wire }) => {
      const protocols = [{ name: 'range', metadata: Buffer.alloc(0) }]
      const request = { groupId: 'group', sessionTimeoutMs: 30_000, protocolType: 'test', protocols }
      return (await wire.call('JoinGroup', 5, { ...defaultJoinGroupRequest(), ...request })).memberId
    },
  },
  locks: {
    'Fencing token of a lock': async ({ http }) => {
      const { token } = await http('PUT', 'locks/report', { owner: 'ann' })
      await http('DELETE', `locks/report?token=${token}`)
      return token
    },
  },
  jobs: {
    'ETag of a queue': etagOf('queues/mail', (serial) => ({ retention_jobs: serial })),
    'Job ID': async ({ http }) => (await http('POST', 'queues/mail/jobs', { payload: 'x' })).id,
    'Fencing token of a job or run': async ({ http }) =>
      (await http('POST', 'queues/mail/take', { owner: 'ann' })).jobs[0].token,
  },
  scheduler: {
    'ETag of a schedule': etagOf('schedules/tick', (serial) => ({
      pattern: `@at ${2100 + serial}-01-01T00:00:00Z`,
      target: { topic: 'other' },
    })),
    'Run ID': async ({ http }) => (await http('POST', 'schedules/tick/trigger')).run_id,
  },
  webhooks: {
    'ETag of a webhook': etagOf('webhooks/shop', (serial) => ({
      url: `https://shop.example/${serial}`,
      topics: ['orders'],
    })),
    '`webhook-id`': async ({ wire, deliveries }, serial) => {
      const delivered = once(deliveries, `order-${serial}`)
      await produce(wire, 'orders', batchOf([`"order-${serial}"`]))
      return (await delivered)[0]
    },
  },
  counters: {
    'ETag of counter settings': etagOf('counter-namespaces/web', (serial) => ({ ttl: `${serial}d` })),
    'Counter contribution': async ({ http, broker }) => {
      await http('POST', 'counters/web', { name: 'home', by: 1 })
      const request = { cluster: broker.broker.clusterId, cursor: [] }
      return JSON.stringify(
        (await http('POST', 'counter-namespaces/web/changes', request)).counters[0].parts[0],
      )
    },
  },
  'rate-limiter': {
    'ETag of a rate limit': etagOf('limits/export', (limit) => ({
      algorithm: 'concurrency',
      limit,
      lease: '30s',
    })),
    'Lease of a concurrency limit': async ({ http }) =>
      (await http('POST', 'limit-checks', { name: 'export' })).lease,
  },
  // These services issue nothing but offsets.
  delayed: {},
  keyspace: {},
  relay: {},
}
const ISSUES = Object.values(IDENTITIES).flatMap((issues) => Object.entries(issues))
const issued = new Map<string, (string | number)[]>(ISSUES.map(([name]) => [name, []]))
const clusterIds: string[] = []
const backups = new MemoryBackups()

beforeAll(async () => {
  let serial = 0
  let cluster = await startCluster()
  const issueAll = async () => {
    serial++
    for (const [name, issue] of ISSUES) issued.get(name)!.push(await issue(cluster, serial))
  }
  const replaceWith = async (fileSystem: MemoryFileSystem) => {
    clusterIds.push(cluster.broker.broker.clusterId)
    await cluster.broker.stop()
    await writeFileAndSync(fileSystem, KEY_PATH, cluster.broker.fileSystem.peek(KEY_PATH))
    cluster = await startCluster(fileSystem)
    await issueAll()
  }
  const beforeFirstUse = await backups.takeFrom(cluster.broker)
  await issueAll()
  const afterUse = await backups.takeFrom(cluster.broker)
  await issueAll()
  for (const backup of [afterUse, afterUse, beforeFirstUse]) await replaceWith(await backups.restore(backup))
  const ofRestored = new MemoryBackups()
  await ofRestored.takeFrom(cluster.broker)
  await issueAll()
  await replaceWith(await ofRestored.restore())
  await cluster.broker.stop()
})

it.each([...issued, ['Cluster ID', clusterIds] as const])(
  'no restore reuses this identity: %s',
  (name, values) => {
    expect([...new Set(values)]).toEqual(values)
    if (typeof values[0] === 'number') expect(values).toEqual(values.map(Number).sort((a, b) => a - b))
    expect(readFileSync('docs/operations/ids-after-restore.md', 'utf8')).toContain(`| ${name} `)
  },
)

it('the leases of restored clusters differ in more than their expiry times', () => {
  const leases = issued.get('Lease of a concurrency limit')!
  const withoutExpiry = new Set(leases.map((lease) => String(lease).replace(/@[\d.]+/, '')))
  const restoreCount = clusterIds.length
  expect(withoutExpiry.size).toBe(restoreCount + 1)
})

it('lists the identities of every service', () => {
  expect(SERVICES.map(({ manifest }) => manifest.name).filter((name) => !(name in IDENTITIES))).toEqual([])
})

it('another cluster merges each increment once, before and after restores', () => {
  const other = new CounterFixture()
  const parts = issued.get('Counter contribution')!.map((part) => JSON.parse(String(part)))
  const values = [...parts, parts[1]].map(([origin, part]) => {
    other.change(mergeOf('home', origin, part))
    return other.machine.query({ namespace: 'web', name: 'home', source: null, windowS: null }, other.context)
      .value
  })
  expect(values.map(Number)).toEqual([1, 2, 3, 4, 5, 6, 7, 7])
})

it('a restore does not bring back a portal link that was revoked after the backup', async () => {
  const path = 'tenants/acme/portal-links'
  const original = await startCluster(undefined, 0)
  await original.http('POST', path, { topics: ['orders'] })
  const ofOriginal = new MemoryBackups()
  await ofOriginal.takeFrom(original.broker)
  expect((await original.http('GET', path)).links).toHaveLength(1)
  await original.broker.stop()
  const { http, broker } = await startCluster(await ofOriginal.restore(), 0)
  onTestFinished(() => broker.stop())
  expect((await http('GET', path)).links).toEqual([])
  await http('POST', path, { topics: ['orders'] })
  expect((await http('GET', path)).links).toHaveLength(1)
})

it('restores from a read-only repository get different terms and a warning', async () => {
  const { store } = new MemoryBackups()
  store.put = () => Promise.reject(new StoreError('rejected', 'read-only'))
  const backup = (await backups.repository.latest())!
  const [first, second] = await Promise.all(
    [0.1, 0.2].map((random) => claimRestoredTerm(store, backup, 0, () => random)),
  )
  expect(first!.recordingError).toBe('read-only')
  expect(first!.term).not.toBe(second!.term)
})
