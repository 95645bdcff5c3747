import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { type PresetName, presetAcls } from '../../../../src/security/acl/presets.ts'
import { AccessModel, type Permission } from './access-model.ts'
import { EndpointFixture } from './endpoint-fixture.ts'
import { EXPECTATIONS } from './expected-permissions.ts'
import { KAFKA_CALLS, type KafkaCall, sendKafkaCalls } from './preset-kafka-calls.ts'
import { expectedOutcome, Prober, type Subject } from './prober.ts'
import { NAMES } from './resource-fixtures.ts'

const [PREFIX, OTHER_NAME] = NAMES
/** A busy machine takes several times as long to create the fixtures. */
const TIMEOUT_MS = 600_000

/** A preset as docs/operations/access-control.md describes it. Do not derive it from `PRESETS`. */
interface Promised {
  /** Operations by resource. `$` is the prefix. */
  readonly permissions: Readonly<Record<string, string>>
  /** Requests of the endpoint table that the preset's guides send. */
  readonly guide: readonly string[]
  readonly kafka: readonly KafkaCall[]
  readonly isClusterWide?: boolean
}

const RUN_JOBS = [
  'PUT /v1/queues/$.jobs',
  'POST /v1/queues/$.jobs/jobs',
  'POST /v1/queues/$.jobs/take',
  'POST /v1/queues/$.jobs/reports',
  'GET /v1/queues/$.jobs/jobs/%job',
  'POST /v1/queues/$.jobs/jobs/%job/cancel',
  'PUT /v1/schedules/$',
]

const PROMISES: Readonly<Record<PresetName, Promised>> = {
  application: {
    permissions: {
      'topic $*': 'read write create',
      'group $*': 'read',
      'transactional-id $*': 'write',
      'queue $*': 'read write alter',
      'schedule $*': 'write alter delete',
      'limit $*': 'read write alter delete',
      'counter $*': 'read write alter delete',
      'webhook $*': 'read write alter delete',
      'tenant $*': 'read alter',
      'lock $*': 'write',
      'key $*': 'read write',
      'channel $*': 'read write',
    },
    guide: [
      ...RUN_JOBS,
      'DELETE /v1/schedules/$',
      'PUT /v1/limits/api?domain=$',
      'POST /v1/limit-checks?domain=$',
      'POST /v1/counters/$',
      'GET /v1/counters/$/c',
      'PUT /v1/locks/$',
      'POST /v1/topics/$/records',
      'PUT /v1/webhooks/$',
      'POST /v1/tenants/$/portal-links',
      'GET /v1/tenants/$/attempts',
      'SET $ 1',
      'SUBSCRIBE $',
    ],
    kafka: [
      'produce',
      'fetch',
      'create topic',
      "create Celery's topic",
      'create the topic of webhook events',
      'create its dead-letter topic',
      'commit offsets',
      'begin transaction',
    ],
  },
  worker: {
    permissions: {
      'queue $*': 'read write alter',
      'schedule $*': 'alter',
      'topic $*': 'read',
      'group $*': 'read',
      'topic $celery.*': 'write create',
      'key $celery-*': 'read write',
      'channel $celery-*': 'read write',
    },
    guide: RUN_JOBS,
    kafka: ['fetch', "create Celery's topic", 'commit offsets'],
  },
  relay: {
    permissions: {
      'queue $*': 'write',
      'counter $*': 'write',
      'topic $*': 'write',
      'topic $webhook-events': 'create',
      'transactional-id outbox-$*': 'write',
    },
    guide: [
      'POST /v1/outboxes/outbox-$/batches/%batch',
      'POST /v1/outboxes/outbox-$/batches/%batch/close',
      'PUT /v1/outboxes/outbox-$/report',
      'POST /v1/outboxes/outbox-$/lookup',
    ],
    kafka: ['produce', 'create the topic of webhook events'],
  },
  backup: {
    permissions: { cluster: 'cluster-action', 'topic *': 'read describe-configs' },
    guide: ['POST /v1/backups/snapshots', 'PUT /v1/backups/holds/h', 'POST /v1/backups/reports'],
    kafka: ['fetch', 'describe configs', 'write transaction marker'],
    isClusterWide: true,
  },
  metrics: { permissions: { cluster: 'describe' }, guide: ['GET /metrics'], kafka: [], isClusterWide: true },
  console: {
    permissions: {
      cluster: 'describe describe-configs',
      'topic $*': 'read describe-configs',
      'group $*': 'describe describe-configs',
      'transactional-id $*': 'describe',
      'queue $*': 'describe',
      'schedule $*': 'describe',
      'lock $*': 'describe',
      'limit $*': 'read',
      'counter $*': 'read',
      'webhook $*': 'read',
      'tenant $*': 'read',
      'key $*': 'read',
    },
    guide: [
      'GET /v1/topics/$/records/search',
      'GET /v1/groups/$',
      'GET /v1/queues/$.jobs',
      'GET /v1/webhooks/$/attempts',
    ],
    kafka: ['fetch', 'describe configs'],
  },
}

const CASES = (Object.keys(PROMISES) as PresetName[]).flatMap((preset) =>
  (PROMISES[preset].isClusterWide ? [''] : ['', PREFIX]).map((prefix) => ({ preset, prefix })),
)

let fixture: EndpointFixture
let prober: Prober
beforeAll(async () => {
  fixture = await EndpointFixture.start()
  prober = await Prober.start(fixture)
}, TIMEOUT_MS)
afterAll(() => fixture.stop())

function promisedPermissions(preset: PresetName, prefix: string): Permission[] {
  return Object.entries(PROMISES[preset].permissions)
    .filter(([resource]) => resource !== 'cluster' || prefix === '')
    .flatMap(([resource, operations]) =>
      operations.split(' ').map((operation) => `${operation} ${resource.replace('$', prefix)}`),
    )
}

describe.each(CASES)('the preset $preset with the prefix $prefix', ({ preset, prefix }) => {
  const user = `${preset}-${prefix.length}`
  const { guide, kafka } = PROMISES[preset]
  let subject: Subject
  beforeAll(async () => {
    const [identity] = await fixture.addUsers([user], `${user}-secret`)
    await fixture.admin('POST /v1/access/rules', { rules: presetAcls(preset, user, prefix) })
    const model = new AccessModel()
    model.acls = promisedPermissions(preset, prefix).map((permission) => ({
      principal: `User:${user}`,
      permission,
    }))
    subject = { identity: identity!, may: model.permissionsOf(identity!) }
  })

  test(
    'allows the requests of its guides, and denies all that it does not promise',
    async () => {
      const allowed = new Set<string>()
      // `cluster-action` replaces `alter` for this request, which the endpoint table cannot express.
      const expectations = EXPECTATIONS.filter(
        ({ request }) => preset !== 'backup' || request !== 'POST /v1/hanging-transactions/abort',
      )
      for (const expectation of expectations)
        for (const name of prefix === '' ? [PREFIX] : NAMES) {
          const isAllowed = expectedOutcome(subject, expectation, name) === 'succeeded'
          if (isAllowed && expectation.needs.length > 0) allowed.add(`${name} ${expectation.request}`)
          // The matrix shows that the other allowed requests succeed. Each would need a new fixture.
          if (!isAllowed || expectation.lists || guide.includes(expectation.request))
            await prober.probe(subject, expectation, name)
        }
      expect(guide.filter((request) => !allowed.has(`${PREFIX} ${request}`))).toEqual([])
      expect([...allowed].filter((request) => request.startsWith(OTHER_NAME))).toEqual([])
    },
    TIMEOUT_MS,
  )

  test('allows only the promised Kafka requests', async () => {
    const allowed = await sendKafkaCalls(fixture, user, PREFIX, prefix)
    expect(allowed).toEqual(KAFKA_CALLS.filter((call) => kafka.includes(call)))
    if (prefix !== '') expect(await sendKafkaCalls(fixture, user, OTHER_NAME, OTHER_NAME)).toEqual([])
  })

  if (preset === 'console' || preset === 'metrics')
    test('allows no request that changes a resource', () => {
      const reads = /^(GET |MGET|WATCH|EVAL_RO|COUNTER\.(M?GET|EXISTS|TTL|PFCOUNT)|POST \/v1\/access\/checks)/
      const allowed = EXPECTATIONS.filter(
        (one) => one.needs.length > 0 && expectedOutcome(subject, one, PREFIX) === 'succeeded',
      )
      expect(allowed.map(({ request }) => request).filter((request) => !reads.test(request))).toEqual([])
    })
})
