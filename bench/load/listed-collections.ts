import { once } from 'node:events'
import { connect } from 'node:net'
import { CONNECT_PREFIX } from '../../src/model/formats/dead-letter-headers.ts'

/** The broker that a collection is created on. */
export interface ListedBroker {
  /** Sends an HTTP request, and rejects unless it succeeds. */
  readonly call: (method: string, path: string, body?: unknown) => Promise<unknown>
  readonly respPort: number
}

/** Something that users list, with the requests and commands that read it. */
interface Collection {
  /** The usual number of items. */
  readonly size: number
  readonly fill: (broker: ListedBroker, count: number) => Promise<unknown>
  /** Paths of GET requests that return one page. */
  readonly paths: readonly string[]
  /** Arguments of `millrace` that process every item. */
  readonly commands?: readonly string[]
  /** Like `commands`, but they change the items, so they run once, after all other measurements. */
  readonly finalCommands?: readonly string[]
}

const CONCURRENCY = 16
const BATCH_ITEMS = 1_000
const DAY_MS = 86_400_000

const scatter = (index: number) => Math.imul(index, 2_654_435_761) >>> 0
const nameOf = (index: number) => `n-${scatter(index).toString(36)}`

/** Returns a `fill` that sends one request for each item. */
function each(request: (name: string) => Parameters<ListedBroker['call']>): Collection['fill'] {
  return ({ call }, count) => {
    let next = 0
    const work = async () => {
      while (next < count) await call(...request(nameOf(next++)))
    }
    return Promise.all(Array.from({ length: CONCURRENCY }, work))
  }
}

/** Returns a `fill` that posts batches of items, as an array or in the body's `field`. */
function batches(
  path: string,
  item: (name: string, index: number) => unknown,
  field?: string,
): Collection['fill'] {
  return async ({ call }, count) => {
    for (let first = 0; first < count; first += BATCH_ITEMS) {
      const length = Math.min(BATCH_ITEMS, count - first)
      const items = Array.from({ length }, (_, index) => item(nameOf(first + index), first + index))
      await call('POST', path, field === undefined ? items : { [field]: items })
    }
  }
}

function after(request: Parameters<ListedBroker['call']>, fill: Collection['fill']): Collection['fill'] {
  return (broker, count) => broker.call(...request).then(() => fill(broker, count))
}

const inTopic = (name: string, configs: object, record: (name: string, index: number) => unknown) =>
  after(
    ['POST', '/v1/topics', { name, partition_count: 2, configs }],
    batches(`/v1/topics/${name}/records`, record),
  )

async function fillKeys({ respPort }: ListedBroker, count: number): Promise<void> {
  const socket = connect(respPort, '127.0.0.1')
  for (let first = 0; first < count; first += 100) {
    const pairs = Array.from({ length: 100 }, (_, index) => `${nameOf(first + index)} v`)
    socket.write(`MSET ${pairs.join(' ')}\r\n`)
    const [reply] = await once(socket, 'data')
    if (String(reply) !== '+OK\r\n') throw new Error(`MSET failed: ${reply}`)
  }
  socket.destroy()
}

const failureHeaders = (offset: number) =>
  Object.entries({ topic: 'events', partition: 0, offset, 'exception.message': 'failed' }).map(
    ([key, value]) => ({
      key: CONNECT_PREFIX + key,
      value: String(value),
    }),
  )

/** The collections of the `lists` suite, in the order in which they are filled. */
export const COLLECTIONS: Readonly<Record<string, Collection>> = {
  records: {
    size: 10_000,
    fill: inTopic('events', {}, (key) => ({ key, value: 'x'.repeat(100) })),
    paths: [
      '/v1/topics/events/records',
      '/v1/topics/events/partitions/0/records',
      '/v1/topics/events/records/search',
    ],
    commands: ['consume events -e --value absent'],
  },
  'dead letters': {
    size: 2_000,
    fill: inTopic('events.dlq', {}, (key, index) => ({ key, value: 'x', headers: failureHeaders(index) })),
    paths: ['/v1/dead-letters/events.dlq/records'],
    commands: ['dlq list', 'dlq describe events.dlq'],
    finalCommands: ['dlq redrive events.dlq --to events --include-unverified'],
  },
  'delayed records': {
    size: 20_000,
    fill: inTopic('events.delay', { 'delayed.target': 'events' }, (_, index) => ({
      value: 'x',
      headers: [{ key: 'deliver-after', value: `${DAY_MS + (scatter(index) % DAY_MS)}` }],
    })),
    paths: ['/v1/delayed/events.delay'],
    commands: ['delayed list events.delay'],
  },
  counters: {
    size: 20_000,
    fill: batches('/v1/counters/usage', (name) => ({ name })),
    paths: ['/v1/counters/usage'],
    commands: ['counter list usage'],
  },
  'counter namespaces': {
    size: 300,
    fill: each((name) => ['POST', `/v1/counters/${name}`, { name }]),
    paths: ['/v1/counters'],
  },
  limits: {
    size: 20,
    fill: each((name) => ['PUT', `/v1/limits/${name}`, { limit: 10, window: '1m' }]),
    paths: ['/v1/limits'],
  },
  overrides: {
    size: 1_000,
    fill: after(
      ['PUT', '/v1/limits/api', { limit: 10, window: '1m' }],
      each((key) => ['PUT', `/v1/limits/api/overrides/${key}`, { limit: 20 }]),
    ),
    paths: ['/v1/limits/api/overrides'],
  },
  'limit keys': {
    size: 10_000,
    fill: batches('/v1/limit-checks', (key) => ({ name: 'api', key })),
    paths: ['/v1/limits/api/top'],
  },
  'limit domains': {
    size: 100,
    fill: each((name) => ['PUT', `/v1/limits/api?domain=${name}`, { limit: 10, window: '1m' }]),
    paths: ['/v1/limit-domains'],
  },
  locks: {
    size: 500,
    fill: each((name) => ['PUT', `/v1/locks/${name}`, { ttl_ms: 3_600_000 }]),
    paths: ['/v1/locks'],
    commands: ['lock list'],
  },
  queues: {
    size: 100,
    fill: each((name) => ['PUT', `/v1/queues/${name}`, {}]),
    paths: ['/v1/queues'],
    commands: ['queue list'],
  },
  jobs: {
    size: 5_000,
    fill: after(
      ['PUT', '/v1/queues/mail', {}],
      batches(
        '/v1/queues/mail/job-batches',
        (payload, index) => ({ payload, delay_ms: (index % 2) * DAY_MS }),
        'jobs',
      ),
    ),
    paths: [
      '/v1/queues/mail/jobs',
      '/v1/queues/mail/jobs?state=delayed',
      '/v1/queues/mail/jobs?state=failed',
      '/v1/queues/mail/jobs?name=absent',
      '/v1/queues/mail/job-errors',
    ],
    commands: ['job list mail --count 1000000'],
    finalCommands: ['job promote mail --all --yes', 'job cancel mail --all --yes'],
  },
  schedules: {
    size: 300,
    fill: each((name) => [
      'PUT',
      `/v1/schedules/${name}`,
      { pattern: '0 0 1 1 *', target: { queue: 'mail', payload: name } },
    ]),
    paths: ['/v1/schedules'],
  },
  'Redis keys': { size: 10_000, fill: fillKeys, paths: ['/v1/keyspace/keys'] },
  topics: {
    size: 100,
    fill: each((name) => ['POST', '/v1/topics', { name }]),
    paths: ['/v1/topics', '/v1/cluster/partitions', '/v1/dead-letters', '/v1/delayed'],
    commands: ['topic list'],
  },
  groups: {
    size: 100,
    fill: each((name) => [
      'POST',
      `/v1/groups/${name}/reset-offsets`,
      { to: 'earliest', topics: [{ topic: 'events' }] },
    ]),
    paths: ['/v1/groups', '/v1/groups?sort=lag'],
    commands: ['group list'],
  },
  users: {
    size: 100,
    fill: each((name) => ['POST', '/v1/users', { name, password: `the password of ${name}` }]),
    paths: ['/v1/users', '/v1/audit-events'],
    commands: ['user list'],
  },
  ACLs: {
    size: 2_000,
    fill: batches(
      '/v1/access/rules',
      (name) => ({ type: 'topic', name, principal: 'User:ann', operation: 'read' }),
      'rules',
    ),
    paths: ['/v1/access/rules'],
    commands: ['acl list'],
  },
  roles: {
    size: 100,
    fill: each((name) => ['PUT', `/v1/access/roles/${name}`]),
    paths: ['/v1/access/roles'],
  },
  quotas: {
    size: 100,
    fill: each((user) => [
      'POST',
      '/v1/quotas',
      { entity: { user }, values: { producer_byte_rate: 1_000_000 } },
    ]),
    paths: ['/v1/quotas'],
    commands: ['quota list'],
  },
}
