import type { AttemptPage, LeasedJobs } from '../../../../sdk/javascript/src/generated/paths.ts'
import type { EndpointFixture } from './endpoint-fixture.ts'

/** The names under which every kind of resource exists. */
export const NAMES = ['alpha', 'beta'] as const
/** Part of the stored data. No denied request may return it. */
export const PRIVATE = 'ZqXj-private'
/** A webhook's credential. No request may return it. */
export const CREDENTIAL = 'ZqXj-credential'
export const YEARLY = '0 0 1 1 *'
const HOUR_MS = 3_600_000
let batchCount = 0

/** Replacements for the placeholders of a request, such as `%token`. */
export type Values = Readonly<Record<string, string | number>>

interface ResourceFixture {
  /** Creates the resource, or restores it after a request that changed it. */
  restore(fixture: EndpointFixture, name: string): Promise<Values>
  /** The paths that show the resource's state. `$` is its name. */
  readonly views: readonly string[]
}

/** The resources that the requests of the endpoint table act on. */
export const FIXTURES = {
  topic: {
    views: ['/v1/topics/$/records', '/v1/delayed/$'],
    async restore(fixture, name) {
      const headers = [
        { key: 'deliver-after', value: '1000h' },
        { key: 'schedule-id', value: 'later' },
      ]
      await fixture.admin(`POST /v1/topics/${name}/records`, { value: PRIVATE, headers })
      while (!(await fixture.adminText(`GET /v1/delayed/${name}`)).includes('later')) await fixture.pass(1)
      return {}
    },
  },
  managedTopic: {
    views: ['/v1/topics/$.managed', '/v1/topics/$.new', '/v1/configs/topic/$.managed'],
    async restore(fixture, name) {
      for (const end of ['managed', 'new']) await fixture.adminText(`DELETE /v1/topics/${name}.${end}`)
      await fixture.createTopics([`${name}.managed`])
      await fixture.admin(`POST /v1/topics/${name}.managed/records`, { value: PRIVATE })
      return {}
    },
  },
  group: {
    views: ['/v1/groups/$'],
    async restore(fixture, name) {
      await fixture.admin(`POST /v1/groups/${name}/reset-offsets`, {
        to: 'earliest',
        topics: [{ topic: name }],
      })
      return {}
    },
  },
  shareGroup: {
    views: ['/v1/groups/$.queue'],
    async restore(fixture, name) {
      await fixture.admin(`POST /v1/groups/${name}.queue/reset-offsets`, {
        to: 'earliest',
        topics: [{ topic: name }],
        share: true,
      })
      return {}
    },
  },
  limit: {
    views: ['/v1/limits?domain=$', '/v1/limits/api/top?domain=$', '/v1/limits/api/overrides?domain=$'],
    async restore(fixture, name) {
      const limit = { algorithm: 'fixed_window', limit: 1_000_000, window: '1d', match: { user: '*' } }
      await fixture.admin(`PUT /v1/limits/api?domain=${name}`, limit)
      for (const key of ['vip', PRIVATE])
        await fixture.admin(`PUT /v1/limits/api/overrides/${key}?domain=${name}`, { limit: 2_000_000 })
      await fixture.admin(`POST /v1/limit-checks?domain=${name}`, { name: 'api', key: PRIVATE })
      return {}
    },
  },
  counter: {
    views: ['/v1/counters/$', '/v1/counter-namespaces/$', '/v1/counters/$/c/uniques', '/v1/counters/$/c/top'],
    async restore(fixture, name) {
      await fixture.admin(`PUT /v1/counter-namespaces/${name}`, { windows: false })
      await fixture.admin(`POST /v1/counters/${name}`, [{ name: 'c' }, { name: PRIVATE }])
      for (const sketch of ['uniques', 'top'])
        await fixture.admin(`POST /v1/counters/${name}/c/${sketch}`, [PRIVATE])
      await fixture.admin(`POST /v1/counters/${name}/c/quantiles`, [1])
      return {}
    },
  },
  lock: {
    views: ['/v1/locks/$'],
    async restore(fixture, name) {
      const body = { owner: PRIVATE, ttl_ms: HOUR_MS, limit: 1_000 }
      const { token } = await fixture.admin<{ token: number }>(`PUT /v1/locks/${name}`, body)
      return { token }
    },
  },
  key: {
    views: ['/v1/keyspace/key?name=$', '/v1/keyspace/keys'],
    async restore(fixture, name) {
      await fixture.adminRedis(`SET ${name} ${PRIVATE}`)
      return {}
    },
  },
  transaction: {
    views: ['/v1/transactions/$'],
    async restore(fixture, name) {
      await fixture.addTransactionalId(name)
      return {}
    },
  },
  outbox: {
    views: [],
    async restore(fixture, name) {
      const path = `/v1/outboxes/outbox-${name}`
      await fixture.adminText(`POST ${path}/batches/0/close`, {})
      await fixture.admin(`PUT ${path}/report`, { database: PRIVATE })
      return { batch: ++batchCount }
    },
  },
  schedule: {
    views: ['/v1/schedules/$', '/v1/runs?schedule=$'],
    async restore(fixture, name) {
      const path = `/v1/schedules/${name}`
      await fixture.adminText(`DELETE ${path}`)
      await fixture.admin(`PUT ${path}`, {
        pattern: YEARLY,
        overlap: 'allow_all',
        target: { queue: name, payload: PRIVATE },
      })
      // The run is leased, and a job waits for a worker. A waiting run would write to the log at each check.
      const { run_id: run } = await fixture.admin<{ run_id: string }>(`POST ${path}/trigger`)
      const take = { lease_ms: HOUR_MS, wait_ms: 1_000 }
      let leased: LeasedJobs['jobs'][number] | undefined
      // The queue can still hold a run of the deleted schedule.
      while (leased?.run_id !== run)
        [leased] = (await fixture.admin<LeasedJobs>(`POST /v1/queues/${name}/take`, take)).jobs
      for (let runs = ''; !runs.includes('running') || runs.includes('"job_id":null'); )
        runs = JSON.stringify(await fixture.admin(`GET /v1/runs?schedule=${name}`))
      await fixture.admin(`POST /v1/queues/${name}/jobs`, { payload: PRIVATE })
      return { run: leased.id, token: leased.token }
    },
  },
  queue: {
    views: ['/v1/queues/$.jobs', '/v1/queues/$.jobs/jobs'],
    async restore(fixture, name) {
      const path = `/v1/queues/${name}.jobs`
      await fixture.adminText(`DELETE ${path}`)
      await fixture.admin(`PUT ${path}`, { retention_jobs: 10 })
      // One job is cancelled, one is delayed, one is leased, one has failed, and one waits for a worker.
      const jobs = [0, HOUR_MS, 0, 0, 0].map((delayMs) => ({ payload: PRIVATE, delay_ms: delayMs }))
      const [cancelled, delayed] = (await fixture.admin<LeasedJobs>(`POST ${path}/job-batches`, { jobs }))
        .jobs
      await fixture.admin(`POST ${path}/jobs/${cancelled!.id}/cancel`)
      const take = { lease_ms: HOUR_MS, max_jobs: 2 }
      const [leased, failed] = (await fixture.admin<LeasedJobs>(`POST ${path}/take`, take)).jobs
      const { id, token } = leased!
      const reports = [{ id: failed!.id, token, action: 'fail', error: PRIVATE, retryable: false }]
      await fixture.admin(`POST ${path}/reports`, { reports })
      return { job: id, token, cancelled: cancelled!.id, delayed: delayed!.id }
    },
  },
  webhook: {
    views: ['/v1/webhooks/$', '/v1/webhooks/$/attempts'],
    async restore(fixture, name) {
      const { url } = fixture.receiver
      const headers = { authorization: CREDENTIAL }
      await fixture.admin(`PUT /v1/webhooks/${name}`, {
        url,
        topics: [`${name}.in`],
        description: PRIVATE,
        headers,
      })
      await fixture.admin(`POST /v1/webhooks/${name}/resume`)
      return { url }
    },
  },
  tenant: {
    views: ['/v1/tenants/$/portal-links', '/v1/webhooks?tenant=$'],
    async restore(fixture, name) {
      const topics = [`${name}.out`]
      const path = `/v1/webhooks/${name}.tenant`
      await fixture.admin(`DELETE /v1/tenants/${name}/portal-links`)
      const { id } = await fixture.admin<{ id: string }>(`POST /v1/tenants/${name}/portal-links`, { topics })
      const { url } = fixture.receiver
      await fixture.admin(`PUT ${path}`, {
        url,
        topics,
        tenant: name,
        headers: { authorization: CREDENTIAL },
      })
      for (let count = 0; ; count++) {
        const { attempts } = await fixture.admin<AttemptPage>(`GET ${path}/attempts`)
        if (attempts[0] !== undefined) return { url, link: id, attempt: attempts[0].id }
        const record = { value: PRIVATE, headers: { tenant: name } }
        if (count === 0) await fixture.admin(`POST /v1/topics/${name}.out/records`, record)
        await fixture.pass(50)
      }
    },
  },
  user: {
    views: ['/v1/users?search=account-$'],
    async restore(fixture, name) {
      await fixture.adminText(`DELETE /v1/users/account-${name}-new`)
      await fixture.addUsers([`account-${name}`])
      return {}
    },
  },
  access: {
    views: [
      '/v1/access/rules?principal=User:bystander',
      '/v1/access/roles?prefix=bystanders',
      '/v1/api-keys',
    ],
    async restore(fixture) {
      await fixture.admin('PUT /v1/access/roles/bystanders')
      await fixture.admin('PUT /v1/access/roles/bystanders/members/bystander')
      const rules = [{ principal: 'User:bystander', operation: 'read', type: 'topic', name: PRIVATE }]
      await fixture.admin('POST /v1/access/rules', { rules })
      const { id } = await fixture.admin<{ id: string }>('POST /v1/api-keys', {
        owner: 'bystander',
        description: PRIVATE,
      })
      return { id }
    },
  },
  none: { views: [], restore: async () => ({}) },
} as const satisfies Record<string, ResourceFixture>

export type FixtureKind = keyof typeof FIXTURES

/** Creates the users, topics, queues and schedule that the fixtures depend on. No request changes them. */
export async function createSharedResources(fixture: EndpointFixture): Promise<void> {
  await fixture.addUsers(['bystander'])
  await fixture.createTopics(NAMES.flatMap((name) => ['in', 'in.dlq', 'out'].map((end) => `${name}.${end}`)))
  for (const name of NAMES) await fixture.createTopics([name], { 'delayed.target': `${name}.out` })
  for (const name of [...NAMES, 'parent', 'second']) await fixture.admin(`PUT /v1/queues/${name}`, {})
  await fixture.admin('PUT /v1/schedules/parent', { pattern: YEARLY, target: { queue: 'parent' } })
}
