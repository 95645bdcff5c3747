import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import type { AuditEventPage } from '../../../sdk/javascript/src/client.ts'
import { systemEnvironment } from '../../../src/base/environment.ts'
import { Cluster } from '../../../src/kafka-client/cluster.ts'
import { passwordOf } from '../../support/brokers/multi-auth-broker.ts'
import { AdminApi } from '../../support/fixtures/admin-api.ts'

let api: AdminApi
beforeAll(async () => {
  api = await AdminApi.start({ isSecured: true, brokerCount: 3 })
})
afterAll(() => api.stop())

const create = (name: string) => api.call('POST', '/v1/users', { name, password: passwordOf(name) })
const grant = (user: string, operation: string, type = 'cluster', name = 'kafka-cluster') =>
  api.call('POST', '/v1/access/rules', { rules: [{ principal: `User:${user}`, operation, type, name }] })
const audit = async (query: string) =>
  (await api.call<AuditEventPage>('GET', `/v1/audit-events?${query}`)).body
const summaries = async (query: string) => (await audit(query)).events.map(({ summary }) => summary)

async function expectLogin(username: string, password: string): Promise<void> {
  for (const mechanism of ['scram-sha-256', 'scram-sha-512'] as const) {
    const bootstrap = [{ host: '127.0.0.1', port: api.brokers[0]!.port }]
    const cluster = await Cluster.open({
      bootstrap,
      environment: systemEnvironment,
      sasl: { mechanism, username, password },
    })
    await cluster.describeTopics([]).finally(() => cluster.close())
  }
}

test('creates users, lists them in pages, and never overwrites one', async () => {
  for (const name of ['team-b', 'team-a']) expect((await create(name)).status).toBe(201)
  expect((await api.call('POST', '/v1/users', { name: 'team-a', password: 'other' })).status).toBe(409)
  await expectLogin('team-a', passwordOf('team-a'))
  expect((await api.call('GET', '/v1/users?search=TEAM&limit=1')).body).toEqual({
    users: [{ name: 'team-a', mechanisms: ['SCRAM-SHA-256', 'SCRAM-SHA-512'], roles: [] }],
    total: 2,
    next: 'team-a',
  })
  expect((await api.call('GET', '/v1/users?search=team&cursor=team-a')).body).toMatchObject({
    users: [{ name: 'team-b' }],
    next: null,
  })
  for (const name of ['', '..', '*', 'ANONYMOUS']) expect((await create(name)).status).toBe(400)
  expect((await api.call('PUT', '/v1/users/absent/password', { password: 'x' })).status).toBe(404)
})

test('changes every mechanism of your own password, although the change revokes your login', async () => {
  await create('operator')
  await grant('operator', 'alter')
  expect(
    (await api.call('PUT', '/v1/users/operator/password', { password: 'renewed' }, 'operator')).status,
  ).toBe(200)
  await expectLogin('operator', 'renewed')
  await expect
    .poll(() => summaries('user=operator&event=change'), { timeout: 10_000 })
    .toContain('AlterUserScramCredentials operator')
  expect(JSON.stringify(await audit(''))).not.toContain('renewed')
})

test('denies passwords to an unrestricted API key of a super user, and to a user without permission', async () => {
  const token = (await api.call<{ key: string }>('POST', '/v1/api-keys', {})).body.key
  for (const caller of [{ token }, 'alice']) {
    expect((await api.call('POST', '/v1/users', { name: 'intruder', password: 'x' }, caller)).status).toBe(
      403,
    )
    expect((await api.call('PUT', '/v1/users/admin/password', { password: 'x' }, caller)).status).toBe(403)
  }
  expect((await api.call('GET', '/v1/users/intruder')).body).toMatchObject({ mechanisms: [] })
})

test('deletes a user with its keys, and reports what remains', async () => {
  await create('leaver')
  expect((await api.call('DELETE', '/v1/users/leaver')).body).toEqual({
    name: 'leaver',
    roles: [],
    has_acls: false,
    has_quotas: false,
  })
  await create('leaver')
  await grant('leaver', 'write', 'lock', 'nightly')
  await api.call('PUT', '/v1/access/roles/staff')
  await api.call('PUT', '/v1/access/roles/staff/members/leaver')
  await api.call('POST', '/v1/quotas', { entity: { user: 'leaver' }, values: { producer_byte_rate: 1000 } })
  const token = (await api.call<{ key: string }>('POST', '/v1/api-keys', {}, 'leaver')).body.key
  expect((await api.call('DELETE', '/v1/users/leaver')).body).toEqual({
    name: 'leaver',
    roles: ['staff'],
    has_acls: true,
    has_quotas: true,
  })
  expect((await api.call('GET', '/v1/api-keys', undefined, { token })).status).toBe(401)
  expect((await api.call('DELETE', '/v1/users/leaver')).status).toBe(404)
  expect((await api.call('DELETE', '/v1/users/admin')).status).toBe(409)
})

test('filters and pages the audit log, newest first', async () => {
  const filter = 'user=bob&event=access&allowed=false'
  const a = 'read topic a'
  const b = 'read topic b'
  const c = 'read topic c'
  for (const topic of 'abc') {
    await api.call('GET', `/v1/topics/${topic}/records`, undefined, 'bob')
    await expect.poll(() => summaries(filter), { timeout: 10_000 }).toContain(`read topic ${topic}`)
  }
  const { events, next } = await audit(`${filter}&limit=2`)
  expect(events).toMatchObject([{ summary: c }, { summary: b }])
  expect(await audit(`${filter}&cursor=${next}`)).toMatchObject({ events: [{ summary: a }], next: null })
  expect(await audit(`${filter}&since=${events[1]!.time}`)).toEqual({ events, next: null })
  expect(await summaries(`${filter}&until=${events[1]!.time}`)).toEqual([a])
  expect(await summaries(`${filter}&until=2999-01-01T00:00:00Z`)).toEqual([c, b, a])
  expect(await audit('since=2999-01-01T00:00:00Z')).toEqual({ events: [], next: null })
  expect(await summaries('user=bob&event=access&allowed=true')).toEqual([])
  for (const query of ['since=yesterday', 'cursor=-1'])
    expect(await audit(query)).toMatchObject({ status: 400 })
})

test('requires an ACL that names the audit topic', async () => {
  for (const [name, status] of [
    ['*', 403],
    ['__audit', 200],
  ] as const) {
    await grant('alice', 'read', 'topic', name)
    expect((await api.call('GET', '/v1/audit-events', undefined, 'alice')).status).toBe(status)
  }
})

test('returns no events from a broker that keeps no audit log', async () => {
  const open = await AdminApi.start()
  onTestFinished(() => open.stop())
  expect((await open.call('GET', '/v1/audit-events')).body).toEqual({ events: [], next: null })
})
