import type { Permission } from './access-model.ts'
import { type FixtureKind, PRIVATE, YEARLY } from './resource-fixtures.ts'

/*
 * The expected permissions of every endpoint, as docs/operations/permissions.md states them. Do not derive
 * an entry from the route's own `requires`. `$` is the name of the resource, and `%token` and the like are
 * values of its fixture.
 *
 * A route of the admin API also needs an entry in `kafka-equivalents.ts`.
 */

/** One request, and the permissions that it requires. */
export interface Expectation {
  /** An HTTP method and path, a Redis command, or a gRPC path and a rate limit domain. */
  readonly request: string
  readonly fixture: FixtureKind
  /** All of these are required. */
  readonly needs: readonly Permission[]
  /** For these resource types, the request also requires the permissions that `needs` implies, which an ACL can deny. */
  readonly looksUp?: readonly string[]
  /** A permission that replaces `needs`. */
  readonly alternative?: Permission
  readonly body?: unknown
  readonly headers?: Readonly<Record<string, string>>
  /** The endpoint requires no authentication. */
  readonly isPublic?: boolean
  /** API keys are denied, whatever their permissions. */
  readonly deniesKeys?: boolean
  /** A denial is reported as 404, to hide whether the resource exists. */
  readonly deniesAsNotFound?: boolean
  /** The response is a list that contains `text` if and only if the client has either permission. */
  readonly lists?: { readonly text: string; readonly permission: Permission; readonly or?: Permission }
  /** The request changes the fixture under every name. */
  readonly changesAll?: boolean
  /** The start of an error that an allowed request may return. */
  readonly error?: string
  /**
   * Whether the test client must discard its Redis session after this command, because the command changes
   * the connection's state, as AUTH and QUIT do.
   */
  readonly endsSession?: boolean
}

type Options = Omit<Expectation, 'request' | 'fixture' | 'needs'>
type Row = readonly [request: string, needs: string, options?: Options]

function on(fixture: FixtureKind, ...rows: readonly Row[]): Expectation[] {
  return rows.map(([request, needs, options]) => ({
    request,
    fixture,
    needs: needs === '' ? [] : needs.split(', '),
    ...options,
  }))
}

const listOf = (type: string): Options => ({ lists: { text: '"$"', permission: `describe ${type} $` } })
const KEY_LIST = { lists: { text: '\n$\r', permission: 'read key $' } }
const MOVE_NEEDS = 'read key $, write key $, write key second'
const USER_NEEDS = 'alter cluster, describe cluster'
const PUBLIC = { isPublic: true }
const TOKEN = { body: { token: '%token' } }
const runReport = (action: string) => ({ body: { reports: [{ id: '%run', token: '%token', action }] } })
const FENCE = { 'fence-lock': '$', 'fence-token': '%token' }
const CHECKS = [{ operation: 'read', type: 'topic' }]
const RULE = { principal: 'User:bystander', operation: 'write', type: 'lock', name: 'unused' }
const WEBHOOK = { url: '%url', topics: ['$.in'] }
const WEBHOOK_NEEDS = 'alter webhook $, read topic $.in, write topic $.in.dlq'
const OF_TENANT = { topics: ['$.out'], endpoint_settings: { dead_letter: '$.in.dlq', status_topic: '$.in' } }
const TENANT_NEEDS = 'alter tenant $, read topic $.out, write topic $.in.dlq, write topic $.in'
const schedule = (target: object, more: object = {}) => ({ pattern: YEARLY, target, ...more })
const fromLink = (body: object) => ({ body: { ...body, cluster: 'other' }, error: '421' })
const TO_TOPIC = { topic: '$.out', value: 'x' }

export const EXPECTATIONS: readonly Expectation[] = [
  ...on(
    'none',
    ['GET /health/live', '', PUBLIC],
    ['GET /health/ready', '', PUBLIC],
    ['GET /health/caught-up', '', PUBLIC],
    ['GET /v1/routing/instance', '', PUBLIC],
    ['GET /v1/routing', ''],
    ['GET /openapi.json', '', PUBLIC],
    ['GET /docs', '', PUBLIC],
    ['GET /docs/start.js', '', PUBLIC],
    ['GET /docs/swagger-ui-bundle.js', '', PUBLIC],
    ['GET /docs/swagger-ui.css', '', PUBLIC],
    ['GET /', '', { ...PUBLIC, error: '302' }],
    ['GET /console', '', { ...PUBLIC, error: '302' }],
    ['GET /console/', '', PUBLIC],
    ['GET /console/assets/missing.js', '', { ...PUBLIC, error: '404' }],
    ['GET /metrics', 'describe cluster'],
    ['GET /v1/cluster/rates', 'describe cluster'],
    ['GET /v1/cluster/usage', 'describe cluster'],
    ['GET /v1/cluster/clients', 'describe cluster'],
    ['GET /debug/profile/cpu?seconds=0.001', 'alter cluster'],
    ['GET /debug/profile/heap?seconds=0.001', 'alter cluster'],
    ['GET /debug/profile/heap-snapshot', 'alter cluster'],
    ['POST /v1/cluster-key/rotate', 'alter cluster'],
    ['GET /v1/cluster/fence', 'describe cluster'],
    // A valid request would fence the cluster for all later requests.
    ['PUT /v1/cluster/fence', 'alter cluster', { body: { reason: ' ' }, error: '400' }],
    ['DELETE /v1/cluster/fence', 'alter cluster'],
    ['DELETE /v1/cluster/invalid-entries/e', 'alter cluster', { error: '404' }],
    ['DELETE /v1/cluster/retention-hold', 'alter cluster'],
    ['POST /v1/cluster/switch', 'alter cluster', { body: { step: 'cancel', cluster_id: 'x', reason: 'x' } }],
    ['GET /v1/backups/repositories', 'describe cluster'],
    [
      'POST /v1/backups/reports',
      'cluster-action cluster',
      {
        body: {
          repository: 'x',
          snapshot_id: null,
          cluster_id: 'x',
          created_at_ms: 0,
          interval_ms: null,
          encrypted: false,
          behind_partitions: 0,
        },
        error: '409',
      },
    ],
    ['POST /v1/backups/snapshots', 'cluster-action cluster', { body: {} }],
    [
      'PUT /v1/backups/fence',
      'cluster-action cluster',
      { body: { cluster_id: 'x', reason: 'x' }, error: '409' },
    ],
    ['PUT /v1/backups/holds/h', 'cluster-action cluster'],
    ['DELETE /v1/backups/holds/h', 'cluster-action cluster'],
    ['POST /v1/backups/checksums', 'cluster-action cluster', { body: { ranges: [] } }],
    ['POST /v1/archive/checks', 'alter cluster', { body: {}, error: '409' }],
    ['GET /v1/archive/checks/c', 'describe cluster', { error: '409' }],
    ['POST /v1/archive/adopt', 'alter cluster', { body: {}, error: '409' }],
    ['GET /v1/erasures', ''],
    ['GET /v1/erasures/e', '', { error: '404' }],
    // Without confirmation, because an erasure would keep running during later requests.
    ['POST /v1/erasures', 'alter cluster', { body: { services: true, confirm: false }, error: '400' }],
    ['POST /v1/erasures', 'delete topic $', { body: { topics: ['$'], confirm: false }, error: '400' }],
    ['POST /v1/erasures/preview', 'delete topic $', { body: { topics: ['$'] }, error: '404' }],
    ['GET /v1/links', 'describe cluster'],
    ['GET /v1/links/l', 'describe cluster', { error: '404' }],
    ['PUT /v1/links/l', 'alter cluster', { body: { bootstrap: ['source:9092'] }, error: '400' }],
    ['POST /v1/links/l/check', 'alter cluster', { body: { bootstrap: ['source:9092'] }, error: '400' }],
    ['POST /v1/links/l/pause', 'alter cluster', { error: '404' }],
    ['POST /v1/links/l/resume', 'alter cluster', { error: '404' }],
    ['POST /v1/links/l/verify', 'alter cluster', { body: { max_age_ms: 0 }, error: '404' }],
    ['POST /v1/links/l/promote', 'alter cluster', { error: '404' }],
    ['POST /v1/links/l/failover', 'alter cluster', { error: '404' }],
    ['POST /v1/links/l/repair', 'alter cluster', { body: { action: 'accept_gap' }, error: '404' }],
    ['DELETE /v1/links/l', 'alter cluster', { error: '404' }],
    ['CL.THROTTLE k 1000 1000 1', 'write limit resp'],
    ['PING', ''],
    ['ECHO text', ''],
    ['SELECT 0', ''],
    ['CLIENT ID', ''],
    ['INFO', ''],
    ['COMMAND COUNT', ''],
    ['HELLO 2 AUTH bystander password', '', { ...PUBLIC, endsSession: true }],
    ['AUTH bystander password', '', { ...PUBLIC, endsSession: true }],
    ['QUIT', '', { ...PUBLIC, endsSession: true }],
    ['RESET', '', { endsSession: true }],
    ['MULTI', '', { endsSession: true }],
    ['EXEC', '', { error: '-ERR' }],
    ['DISCARD', '', { error: '-ERR' }],
    ['UNWATCH', ''],
    ['TIME', ''],
    ['CONFIG GET save', ''],
    ['SCRIPT EXISTS 0', ''],
    ['EVALSHA 0 0', '', { error: '-NOSCRIPT' }],
    ['EVALSHA_RO 0 0', '', { error: '-NOSCRIPT' }],
    ['PUBLISH $ text', 'write channel $'],
    ['PUBSUB NUMSUB $', 'read channel $'],
    ['SUBSCRIBE $', 'read channel $', { endsSession: true }],
    ['PSUBSCRIBE $', 'read channel $', { endsSession: true }],
    ['UNSUBSCRIBE', ''],
    ['PUNSUBSCRIBE', ''],
  ),
  // `key-commands.ts` has the other commands with one key.
  ...on(
    'key',
    ['GET /v1/keyspace', 'describe cluster'],
    ['GET /v1/keyspace/keys', '', { lists: { text: '"$"', permission: 'read key $' } }],
    ['GET /v1/keyspace/key?name=$', 'read key $'],
    ['DELETE /v1/keyspace/key?name=$', 'write key $'],
    ['SCAN 0 COUNT 1000', '', KEY_LIST],
    ['KEYS *', '', KEY_LIST],
    ['DBSIZE', ''],
    // `redis-keys.test.ts` checks which keys FLUSHDB deletes.
    ['FLUSHDB', ''],
    ['FLUSHALL', 'alter cluster', { changesAll: true }],
    ['WATCH $', 'read key $', { endsSession: true }],
    ['MGET second $', 'read key second, read key $'],
    ['SET $ 1', 'write key $'],
    ['BLPOP $ 0.01', 'read key $, write key $', { error: '-WRONGTYPE' }],
    ['BRPOP $ 0.01', 'read key $, write key $', { error: '-WRONGTYPE' }],
    ['BZPOPMIN $ 0.01', 'read key $, write key $', { error: '-WRONGTYPE' }],
    ['BZPOPMAX $ 0.01', 'read key $, write key $', { error: '-WRONGTYPE' }],
    ['BLMOVE $ second LEFT LEFT 0.01', MOVE_NEEDS, { error: '-WRONGTYPE' }],
    ['BRPOPLPUSH $ second 0.01', MOVE_NEEDS, { error: '-WRONGTYPE' }],
    ['RENAME $ second', MOVE_NEEDS],
    ['RENAMENX $ second', MOVE_NEEDS],
    ['LMOVE $ second LEFT LEFT', MOVE_NEEDS, { error: '-WRONGTYPE' }],
    ['RPOPLPUSH $ second', MOVE_NEEDS, { error: '-WRONGTYPE' }],
    ['SMOVE $ second m', MOVE_NEEDS, { error: '-WRONGTYPE' }],
    ['SINTERSTORE second $', 'write key second, read key $', { error: '-WRONGTYPE' }],
    ['SUNIONSTORE second $', 'write key second, read key $', { error: '-WRONGTYPE' }],
    ['SDIFFSTORE second $', 'write key second, read key $', { error: '-WRONGTYPE' }],
    ['PFMERGE second $', 'read key second, write key second, read key $', { error: '-WRONGTYPE' }],
    [`EVAL "return redis.pcall('DEL', ARGV[1])" 0 $`, 'write key $'],
    [`EVAL_RO "return redis.pcall('GET', KEYS[1])" 1 $`, 'read key $'],
  ),
  ...on(
    'user',
    ['GET /v1/users', 'describe cluster'],
    ['GET /v1/users/account-$', 'describe cluster'],
    ['POST /v1/users', USER_NEEDS, { body: { name: 'account-$-new', password: 'x' }, deniesKeys: true }],
    ['PUT /v1/users/account-$/password', USER_NEEDS, { body: { password: 'x' }, deniesKeys: true }],
    ['DELETE /v1/users/account-$', USER_NEEDS],
    ['GET /v1/audit-events?limit=1', 'read topic __audit', { looksUp: ['topic'] }],
  ),
  ...on(
    'access',
    ['GET /v1/access/rules', 'describe cluster'],
    ['POST /v1/access/rules', 'alter cluster', { body: { rules: [RULE] } }],
    ['DELETE /v1/access/rules?principal=User:bystander', 'alter cluster'],
    ['GET /v1/me', ''],
    ['POST /v1/sessions', ''],
    ['DELETE /v1/sessions/current', ''],
    ['POST /v1/access/checks', '', { body: { checks: CHECKS } }],
    ['POST /v1/access/checks', 'describe cluster', { body: { checks: CHECKS, user: 'bystander' } }],
    ['POST /v1/access/checks', 'describe cluster', { body: { checks: CHECKS, host: '10.0.0.1' } }],
    ['GET /v1/access/roles', 'describe cluster'],
    ['PUT /v1/access/roles/bystanders-2', 'alter cluster'],
    ['DELETE /v1/access/roles/bystanders', 'alter cluster'],
    ['PUT /v1/access/roles/bystanders/members/other', 'alter cluster'],
    ['DELETE /v1/access/roles/bystanders/members/bystander', 'alter cluster'],
    ['GET /v1/api-keys', '', { lists: { text: PRIVATE, permission: 'describe cluster' } }],
    ['POST /v1/api-keys', '', { body: {}, deniesKeys: true }],
    ['POST /v1/api-keys', 'alter cluster', { body: { owner: 'bystander' }, deniesKeys: true }],
    ['DELETE /v1/api-keys/%id', 'alter cluster', { deniesAsNotFound: true }],
  ),
  ...on(
    'topic',
    [
      'POST /v1/topics/$/records',
      'write topic $',
      { body: { value: 'x', headers: [{ key: 'deliver-after', value: '1000h' }] } },
    ],
    ['GET /v1/topics/$/records', 'read topic $'],
    ['GET /v1/topics/$/partitions/0/records', 'read topic $'],
    ['GET /v1/topics/$/records/watch', 'read topic $'],
    ['GET /v1/topics/$/records/search', 'read topic $', { looksUp: ['topic'] }],
    ['GET /v1/topics/$/partitions/0/records/0', 'read topic $', { looksUp: ['topic'] }],
    ['GET /v1/dead-letters', '', { lists: { text: '"$.in.dlq"', permission: 'read topic $.in.dlq' } }],
    ['GET /v1/dead-letters/$', 'read topic $', { looksUp: ['topic'] }],
    ['GET /v1/dead-letters/$/records', 'read topic $', { looksUp: ['topic'] }],
    [
      'POST /v1/dead-letters/$/redrive',
      'read topic $, write topic $.out, read group $.redrive, write transactional-id $.redrive',
      { looksUp: ['topic', 'group', 'transactional-id'], body: { to: '$.out' } },
    ],
    ['GET /v1/delayed', '', { lists: { text: '"$"', permission: 'read topic $' } }],
    ['GET /v1/delayed/$', 'read topic $'],
    ['DELETE /v1/delayed/$/later', 'write topic $'],
  ),
  ...on(
    'none',
    ['GET /v1/cluster/health', 'describe cluster'],
    ['GET /v1/cluster/brokers', 'describe cluster'],
    ['GET /v1/cluster/brokers/1/drain', 'describe cluster'],
    [
      'PUT /v1/cluster/brokers/1/state',
      'alter-configs cluster',
      { looksUp: ['cluster'], body: { state: 'draining' }, error: '409' },
    ],
    [
      'PUT /v1/cluster/brokers/1/state',
      'alter-configs cluster, alter cluster',
      { looksUp: ['cluster'], body: { state: 'active' } },
    ],
    ['DELETE /v1/cluster/brokers/1', 'alter cluster', { error: '400' }],
    ['GET /v1/cluster/partitions', 'describe cluster', listOf('topic')],
    ['GET /v1/cluster/reassignments', 'describe cluster'],
    [
      'POST /v1/cluster/reassignments',
      'alter cluster',
      { body: { reassignments: [{ topic: '$', partition: 0, replicas: [1] }] } },
    ],
    ['POST /v1/cluster/reassignments/cancel', 'alter cluster', { looksUp: ['cluster'], body: {} }],
    ['POST /v1/cluster/elections', 'alter cluster', { body: { partitions: [{ topic: '$', partition: 0 }] } }],
    ['POST /v1/cluster/rebalance', 'alter cluster, describe cluster, describe-configs cluster', { body: {} }],
    ['GET /v1/cluster/throttle', 'describe-configs cluster'],
    [
      'PUT /v1/cluster/throttle',
      'alter-configs cluster',
      { looksUp: ['cluster'], body: { bytes_per_second: 1e9 } },
    ],
    ['GET /v1/cluster/features', ''],
    ['POST /v1/cluster/features/upgrade', 'alter cluster'],
    [
      'POST /v1/hanging-transactions/abort',
      'alter cluster, read topic $',
      { looksUp: ['topic'], body: { topic: '$', partition: 0, start_offset: 0 }, error: '400' },
    ],
    ['GET /v1/quotas', 'describe-configs cluster'],
    [
      'POST /v1/quotas',
      'alter-configs cluster',
      { body: { entity: { user: 'bystander' }, values: { producer_byte_rate: 1e9 } } },
    ],
    ['DELETE /v1/quotas?user=bystander', 'alter-configs cluster'],
  ),
  ...on(
    'transaction',
    ['GET /v1/transactions', '', listOf('transactional-id')],
    ['GET /v1/transactions/$', 'describe transactional-id $'],
    ['POST /v1/transactions/$/abort', 'write transactional-id $', { looksUp: ['transactional-id'] }],
  ),
  ...on(
    'managedTopic',
    ['GET /v1/topics', '', listOf('topic')],
    ['GET /v1/topics/$.managed', 'describe topic $.managed'],
    ['POST /v1/topics', 'create topic $.new', { body: { name: '$.new' } }],
    [
      'DELETE /v1/topics/$.managed',
      'delete topic $.managed',
      { looksUp: ['topic'], alternative: 'delete cluster' },
    ],
    ['POST /v1/topics/$.managed/partitions', 'alter topic $.managed', { body: { partition_count: 2 } }],
    [
      'POST /v1/topics/$.managed/delete-records',
      'delete topic $.managed',
      { looksUp: ['topic'], body: { before: 'latest' } },
    ],
    ['GET /v1/configs/topic/$.managed', 'describe-configs topic $.managed'],
    [
      'POST /v1/configs/topic/$.managed',
      'alter-configs topic $.managed',
      { body: { set: { 'retention.ms': '-1' } } },
    ],
    ['GET /v1/configs/broker/all', 'describe-configs cluster'],
    ['POST /v1/configs/broker/all', 'alter-configs cluster', { body: { unset: ['log.retention.ms'] } }],
  ),
  ...on(
    'shareGroup',
    ['GET /v1/groups/$.queue', 'describe group $.queue'],
    [
      'POST /v1/groups/$.queue/reset-offsets',
      'read group $.queue, read topic $',
      { looksUp: ['group', 'topic'], body: { to: 'latest', topics: [{ topic: '$' }] } },
    ],
    [
      'POST /v1/groups/$.queue/delete-offsets',
      'delete group $.queue, read topic $',
      { looksUp: ['group', 'topic'], body: { topics: [{ topic: '$' }] } },
    ],
    ['DELETE /v1/groups/$.queue', 'delete group $.queue', { looksUp: ['group'] }],
  ),
  ...on(
    'group',
    [
      'GET /v1/groups',
      '',
      { lists: { text: '"$"', permission: 'describe group $', or: 'describe cluster' } },
    ],
    ['GET /v1/groups/$', 'describe group $'],
    [
      'POST /v1/groups/$/reset-offsets',
      'read group $, read topic $',
      { looksUp: ['group', 'topic'], body: { to: 'latest', topics: [{ topic: '$' }] } },
    ],
    [
      'POST /v1/groups/$/delete-offsets',
      'delete group $, read topic $',
      { looksUp: ['group', 'topic'], body: { topics: [{ topic: '$' }] } },
    ],
    ['DELETE /v1/groups/$', 'delete group $', { looksUp: ['group'] }],
    ['GET /v1/configs/group/$', 'describe-configs group $'],
    [
      'POST /v1/configs/group/$',
      'alter-configs group $',
      { body: { unset: ['consumer.session.timeout.ms'] } },
    ],
  ),
  ...on(
    'limit',
    ['GET /v1/limit-domains', '', listOf('limit')],
    ['GET /v1/limit-domains/$', 'describe limit $'],
    ['PUT /v1/limit-domains/$', 'alter limit $', { body: { partition_by: 'domain' } }],
    ['GET /v1/limits?domain=$', 'describe limit $'],
    ['GET /v1/limits/api?domain=$', 'describe limit $'],
    ['GET /v1/limits/watch?domain=$', 'describe limit $'],
    ['GET /v1/limits/api/top?domain=$', 'read limit $'],
    ['PUT /v1/limits/api?domain=$', 'alter limit $', { body: { limit: 5, window: '1h' } }],
    [
      'PUT /v1/limits/api?domain=$',
      'alter limit $, read limit $, write topic $.out',
      { body: { limit: 5, window: '1h', events: '$.out' } },
    ],
    ['GET /v1/limits/api/overrides?domain=$', 'read limit $'],
    ['PUT /v1/limits/api/overrides/k?domain=$', 'alter limit $', { body: { limit: 5 } }],
    ['PATCH /v1/limits/api?domain=$', 'alter limit $', { body: { limit: 5, window: '1h' } }],
    ['PATCH /v1/limits/api/overrides/k?domain=$', 'alter limit $', { body: { limit: 5 } }],
    ['DELETE /v1/limits/api/overrides/vip?domain=$', 'alter limit $'],
    ['DELETE /v1/limits/api?domain=$', 'delete limit $'],
    ['POST /v1/limit-checks?domain=$', 'write limit $', { body: { name: 'api', key: 'k' } }],
    [
      'POST /json',
      'write limit $',
      { body: { domain: '$', descriptors: [{ entries: [{ key: 'user', value: 'k' }] }] } },
    ],
    [
      'POST /v1/limit-domains/$/checks',
      'write limit $, read topic __millrace_links',
      fromLink({ checks: [] }),
    ],
    [
      'POST /v1/limit-domains/$/sync',
      'write limit $, read topic __millrace_links',
      fromLink({ sessionId: 's', sequence: 1, version: null, keys: [] }),
    ],
    ['LIMIT.CHECK $/api k', 'write limit $'],
    ['/envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit $', 'write limit $'],
  ),
  ...on(
    'counter',
    ['GET /v1/counters', '', listOf('counter')],
    ['POST /v1/counters/$', 'write counter $', { body: { name: 'c' } }],
    ['GET /v1/counters/$', 'read counter $'],
    ['GET /v1/counters/$/c', 'read counter $'],
    ['GET /v1/counters/$/c/watch', 'read counter $'],
    ['DELETE /v1/counters/$/c', 'delete counter $'],
    ['POST /v1/counters/$/c/reset', 'delete counter $'],
    ['POST /v1/counters/$/c/uniques', 'write counter $', { body: ['x'] }],
    ['GET /v1/counters/$/c/uniques', 'read counter $'],
    ['POST /v1/counters/$/c/top', 'write counter $', { body: ['x'] }],
    ['GET /v1/counters/$/c/top', 'read counter $'],
    ['POST /v1/counters/$/c/quantiles', 'write counter $', { body: [2] }],
    ['GET /v1/counters/$/c/quantiles', 'read counter $'],
    [
      'POST /v1/counter-namespaces/$/changes',
      'read counter $, write counter $, read topic __millrace_links',
      fromLink({ cursor: [] }),
    ],
    ['GET /v1/counter-namespaces/$', 'describe counter $'],
    ['PUT /v1/counter-namespaces/$', 'alter counter $', { body: { windows: true } }],
    ['PUT /v1/counter-namespaces/$', 'alter counter $, delete counter $', { body: { ttl: '1d' } }],
    ['DELETE /v1/counter-namespaces/$', 'alter counter $'],
    ['COUNTER.INCR $:c', 'write counter $'],
    ['COUNTER.INCRBY $:c 2', 'write counter $'],
    ['COUNTER.DECR $:c', 'write counter $'],
    ['COUNTER.DECRBY $:c 2', 'write counter $'],
    ['COUNTER.GET $:c', 'read counter $'],
    ['COUNTER.GET c', 'read counter default'],
    ['COUNTER.MGET $:c', 'read counter $'],
    ['COUNTER.MGET $:c second:c', 'read counter $, read counter second'],
    ['COUNTER.EXISTS $:c second:c', 'read counter $, read counter second'],
    ['COUNTER.TTL $:c', 'read counter $'],
    ['COUNTER.DEL $:c', 'delete counter $'],
    ['COUNTER.DEL $:c second:c', 'delete counter $, delete counter second'],
    ['COUNTER.EXPIRE $:c 100000', 'delete counter $'],
    ['COUNTER.PERSIST $:c', 'delete counter $'],
    ['COUNTER.PFADD $:c x', 'write counter $'],
    ['COUNTER.PFCOUNT $:c', 'read counter $'],
    ['COUNTER.PFCOUNT second:c $:c', 'read counter second, read counter $'],
    ['COUNTER.PFMERGE second:c $:c', 'write counter second, read counter $'],
  ),
  // A denied row does not fail its request. `test/integration/relay/` checks the permissions for each kind of row.
  ...on(
    'outbox',
    [
      'POST /v1/outboxes/outbox-$/batches/%batch',
      'write transactional-id outbox-$',
      { body: { rows: [{ id: '1', kind: 'counter', target: 'relayed', body: '{"name":"c"}' }] } },
    ],
    ['POST /v1/outboxes/outbox-$/batches/%batch/close', 'write transactional-id outbox-$', { body: {} }],
    [
      'GET /v1/outboxes',
      '',
      { lists: { text: '"outbox-$"', permission: 'describe transactional-id outbox-$' } },
    ],
    ['GET /v1/outboxes/outbox-$', 'describe transactional-id outbox-$'],
    ['DELETE /v1/outboxes/outbox-$', 'write transactional-id outbox-$', { error: '409' }],
    ['PUT /v1/outboxes/outbox-$/report', 'write transactional-id outbox-$', { body: { database: 'db' } }],
    ['POST /v1/outboxes/outbox-$/lookup', 'write transactional-id outbox-$', { body: { ids: ['1'] } }],
  ),
  ...on(
    'lock',
    ['GET /v1/locks', '', listOf('lock')],
    ['GET /v1/locks/$', 'describe lock $'],
    ['GET /v1/locks/$/watch', 'describe lock $'],
    ['PUT /v1/locks/$', 'write lock $', { body: { limit: 1_000 } }],
    ['POST /v1/locks/$/renew', 'write lock $', TOKEN],
    ['DELETE /v1/locks/$?token=%token', 'write lock $'],
    ['POST /v1/counters/$', 'write counter $, write lock $', { body: { name: 'c' }, headers: FENCE }],
    ['LOCK.ACQUIRE $ 1000', 'write lock $'],
    ['LOCK.RENEW $ %token', 'write lock $'],
    ['LOCK.RELEASE $ %token', 'write lock $'],
  ),
  ...on(
    'schedule',
    ['GET /v1/schedules', '', listOf('schedule')],
    ['GET /v1/runs', '', listOf('schedule')],
    ['GET /v1/runs?schedule=$', 'describe schedule $'],
    ['GET /v1/cron/preview', ''],
    ['GET /v1/schedules/$', 'describe schedule $'],
    ['GET /v1/schedules/$/preview', 'describe schedule $'],
    ['PATCH /v1/schedules/$', 'alter schedule $, write topic $.out', { body: schedule(TO_TOPIC) }],
    ['PUT /v1/schedules/$', 'alter schedule $, write topic $.out', { body: schedule(TO_TOPIC) }],
    [
      'PUT /v1/schedules/$',
      'alter schedule $, write webhook $',
      { body: schedule({ webhook: '$', value: '1' }) },
    ],
    ['PUT /v1/schedules/$', 'alter schedule $, write queue $', { body: schedule({ queue: '$' }) }],
    [
      'PUT /v1/schedules/$',
      'alter schedule $, write topic $.out, describe schedule parent',
      { body: schedule(TO_TOPIC, { pattern: '@manually', depends_on: { all: [{ id: 'parent' }] } }) },
    ],
    [
      'POST /v1/schedules',
      'alter schedule $, write topic $.out, alter schedule second, write queue second',
      {
        body: {
          schedules: [schedule(TO_TOPIC, { id: '$' }), schedule({ queue: 'second' }, { id: 'second' })],
        },
      },
    ],
    ['DELETE /v1/schedules/$', 'delete schedule $'],
    ['POST /v1/schedules/$/pause', 'alter schedule $'],
    ['POST /v1/schedules/$/resume', 'alter schedule $'],
    ['POST /v1/schedules/$/trigger', 'write schedule $'],
    [
      'POST /v1/schedules/$/backfill',
      'write schedule $',
      { body: { start: '2010-06-01T00:00:00Z', end: '2011-06-01T00:00:00Z' } },
    ],
    ['POST /v1/queues/$/take', 'read queue $', { body: {} }],
    ['POST /v1/queues/$/reports', 'read queue $', runReport('renew')],
    ['POST /v1/queues/$/reports', 'read queue $', runReport('complete')],
    ['POST /v1/queues/$/reports', 'read queue $', runReport('fail')],
  ),
  ...on(
    'queue',
    ['GET /v1/queues', '', { lists: { text: '"$.jobs"', permission: 'describe queue $.jobs' } }],
    ['GET /v1/queues?only=failing', '', { lists: { text: '"$.jobs"', permission: 'describe queue $.jobs' } }],
    ['GET /v1/queues/$.jobs', 'describe queue $.jobs'],
    ['PUT /v1/queues/$.jobs', 'alter queue $.jobs', { body: {} }],
    [
      'PUT /v1/queues/$.jobs',
      'alter queue $.jobs, read queue $.jobs, write topic $.out',
      { body: { dead_letter: '$.out' } },
    ],
    ['PATCH /v1/queues/$.jobs', 'alter queue $.jobs', { body: { concurrency: 100 } }],
    [
      'PATCH /v1/queues/$.jobs',
      'alter queue $.jobs, read queue $.jobs, write topic $.out',
      { body: { dead_letter: '$.out' } },
    ],
    ['DELETE /v1/queues/$.jobs', 'delete queue $.jobs'],
    ['POST /v1/queues/$.jobs/pause', 'alter queue $.jobs'],
    ['POST /v1/queues/$.jobs/resume', 'alter queue $.jobs'],
    ['POST /v1/queues/$.jobs/jobs', 'write queue $.jobs', { body: { payload: 1 } }],
    ['POST /v1/queues/$.jobs/job-batches', 'write queue $.jobs', { body: { jobs: [{ payload: 1 }] } }],
    ['GET /v1/queues/$.jobs/jobs', 'read queue $.jobs'],
    ['GET /v1/queues/$.jobs/jobs/%job', 'read queue $.jobs'],
    ['POST /v1/queues/$.jobs/jobs/%job/cancel', 'write queue $.jobs'],
    ['POST /v1/queues/$.jobs/jobs/%cancelled/retry', 'write queue $.jobs'],
    ['POST /v1/queues/$.jobs/jobs/%delayed/promote', 'write queue $.jobs'],
    ['DELETE /v1/queues/$.jobs/jobs/%job', 'delete queue $.jobs'],
    ['GET /v1/queues/$.jobs/activity', 'describe queue $.jobs'],
    ['GET /v1/queues/$.jobs/job-errors', 'read queue $.jobs'],
    ...['retry', 'cancel', 'promote', 'delete'].map(
      (action): Row => [
        'POST /v1/queues/$.jobs/job-actions',
        `read queue $.jobs, ${action === 'delete' ? 'delete' : 'write'} queue $.jobs`,
        { body: { action } },
      ],
    ),
    [
      'POST /v1/queues/$.jobs/job-actions',
      'write queue $.jobs',
      { body: { action: 'cancel', deduplication_id: 'a' } },
    ],
    [
      'POST /v1/queues/$.jobs/job-actions',
      'read queue $.jobs, write queue $.jobs',
      { body: { action: 'cancel', deduplication_id: 'a', search: 'b' } },
    ],
    ['POST /v1/queues/$.jobs/take', 'read queue $.jobs', { body: {} }],
    [
      'POST /v1/queues/$.jobs/reports',
      'read queue $.jobs',
      { body: { reports: [{ id: '%job', token: '%token', action: 'complete' }], take: {} } },
    ],
  ),
  ...on(
    'webhook',
    ['GET /v1/webhooks', '', { lists: { text: '"id":"$"', permission: 'describe webhook $' } }],
    ['GET /v1/webhooks/$', 'describe webhook $'],
    ['GET /v1/webhooks/$/attempts', 'read webhook $'],
    ['PATCH /v1/webhooks/$', WEBHOOK_NEEDS, { body: WEBHOOK }],
    ['PUT /v1/webhooks/$', WEBHOOK_NEEDS, { body: WEBHOOK }],
    [
      'PUT /v1/webhooks/$',
      'alter webhook $, read topic $.in, write topic absent, create topic absent',
      { body: { ...WEBHOOK, dead_letter: 'absent' } },
    ],
    [
      'POST /v1/webhooks',
      `${WEBHOOK_NEEDS}, alter webhook second`,
      { body: { webhooks: ['$', 'second'].map((id) => ({ ...WEBHOOK, id })) } },
    ],
    ['DELETE /v1/webhooks/$', 'delete webhook $'],
    ['POST /v1/webhooks/$/pause', 'alter webhook $'],
    ['POST /v1/webhooks/$/resume', 'alter webhook $'],
    ['POST /v1/webhooks/$/rotate', 'alter webhook $', { body: { grace_ms: 0 } }],
    ['POST /v1/webhooks/$/test', 'write webhook $', { body: {} }],
    ['POST /v1/webhooks/$/replay', 'write webhook $', { body: { since: '2020-01-01T00:00:00Z' } }],
  ),
  ...on(
    'tenant',
    ['GET /v1/webhooks/$.tenant/attempts/%attempt', 'read webhook $.tenant, read topic $.out'],
    ['GET /v1/tenants/$/attempts', 'read tenant $'],
    ['GET /v1/tenants/$/portal-links', 'describe tenant $'],
    ['POST /v1/tenants/$/portal-links', TENANT_NEEDS, { body: OF_TENANT }],
    ['DELETE /v1/tenants/$/portal-links', 'alter tenant $'],
    ['DELETE /v1/tenants/$/portal-links/%link', 'alter tenant $'],
    [
      'PUT /v1/webhooks/$.tenant',
      `alter webhook $.tenant, ${TENANT_NEEDS}`,
      { body: { url: '%url', tenant: '$', topics: OF_TENANT.topics, ...OF_TENANT.endpoint_settings } },
    ],
  ),
]
