import { afterAll, beforeAll, expect, it } from 'vitest'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import {
  defaultFindCoordinatorRequest,
  defaultJoinGroupRequest,
} from '../../../src/protocol/generated/index.ts'
import type { WireClient } from '../../support/clients/wire-client.ts'
import { connectAs } from './connect-as.ts'
import { OwnerFixture } from './owner-permissions-fixture.ts'

const REBALANCE_DELAY_MS = 6_000
const SESSION_MS = 10_000
const KEYED = { 'idempotency-key': 'job' }

let fixture: OwnerFixture
beforeAll(async () => {
  fixture = await OwnerFixture.start(1, {
    'group.initial.rebalance.delay.ms': String(REBALANCE_DELAY_MS),
    'connections.max.reauth.ms': String(SESSION_MS),
    'offsets.topic.num.partitions': '1',
  })
})
afterAll(() => fixture.stop())

/** Sends a request without advancing the clock, so that its wait does not time out. */
function send(user: string, path: string, body: object, headers = {}): Promise<number | 'closed'> {
  const authorization = `Basic ${btoa(`${user}:${user}-secret`)}`
  return fetch(fixture.cluster.members[0]!.broker.httpUrl + path, {
    method: 'PUT',
    headers: { ...headers, authorization, 'content-type': 'application/json' },
    body: JSON.stringify(body),
  }).then(
    ({ status }) => status,
    () => 'closed',
  )
}

const revoke = (lost: string, user: string, permission: string) =>
  lost === 'permission' ? fixture.revoke(user, permission) : fixture.deleteUser(user)

it.each(['permission', 'user', 'nothing'])(
  'a lock wait with an Idempotency-Key that loses: %s',
  async (lost) => {
    const user = `lock-${lost}`
    const path = `/v1/locks/${lost}`
    const body = { wait_ms: 10_000 }
    await fixture.addUser(user, `write lock ${lost}`)
    const { token } = (await fixture.http('admin', 'PUT', path, { ttl_ms: 60_000 })).body
    const status = send(user, path, body, KEYED)
    await fixture.eventually('the waiter', async () => (await fixture.get(path)).waiting === 1)
    if (lost !== 'nothing') await revoke(lost, user, `write lock ${lost}`)
    await fixture.http('admin', 'DELETE', `${path}?token=${token}`)
    expect((await fixture.cluster.done(status)) === 200).toBe(lost === 'nothing')
    await fixture.eventually('an empty queue', async () => (await fixture.get(path)).waiting === 0)
    expect((await fixture.get(path)).holders).toHaveLength(lost === 'nothing' ? 1 : 0)
    // A retry gets the stored grant, or a new one if the request was withdrawn.
    await fixture.addUser(user, `write lock ${lost}`)
    const retry = await fixture.http(user, 'PUT', path, body, KEYED)
    expect((await fixture.get(path)).holders).toMatchObject([{ token: retry.body.token }])
  },
)

it.each(['permission', 'user'])(
  'a webhook is not replaced by a request that lost its %s in the handshake',
  async (lost) => {
    const user = `hook-${lost}`
    const path = `/v1/webhooks/${lost}`
    await fixture.addUser(user, `alter webhook ${lost}`, 'all topic hook*')
    const webhook = { url: `${fixture.receiver.url}/`, topics: ['hook'] }
    await fixture.http('admin', 'PUT', path, webhook)
    let revoked: Promise<void> | undefined
    fixture.receiver.respond = async () => {
      revoked = revoke(lost, user, `alter webhook ${lost}`)
      await revoked
      return { headers: { 'webhook-allowed-origin': '*' } }
    }
    const changes = { url: `${fixture.receiver.url}/after`, mode: 'cloudevents_binary', handshake: true }
    await send(user, path, { ...webhook, ...changes })
    expect(revoked).toBeDefined()
    await fixture.cluster.pass(1_000)
    expect((await fixture.get(path)).url).toBe(webhook.url)
  },
)

it.each([
  ['permission', ERROR_CODES.GROUP_AUTHORIZATION_FAILED],
  ['user', ERROR_CODES.COORDINATOR_NOT_AVAILABLE],
  ['session', ERROR_CODES.COORDINATOR_NOT_AVAILABLE],
])('a JoinGroup that lost its %s during the rebalance returns no members', async (lost, expected) => {
  const user = `member-${lost}`
  await fixture.addUser(user, `read group ${lost}`)
  const find = (client: WireClient) =>
    client.call('FindCoordinator', 1, { ...defaultFindCoordinatorRequest(), key: lost })
  await fixture.eventually(
    'the coordinator',
    async () => (await fixture.kafka('admin', find)).errorCode === 0,
  )
  const client = await fixture.cluster.done(connectAs(fixture.cluster.members[0]!.broker.port, user))
  if (lost === 'session') await fixture.cluster.pass(SESSION_MS - REBALANCE_DELAY_MS / 2)
  const joined = client.call('JoinGroup', 3, {
    ...defaultJoinGroupRequest(),
    groupId: lost,
    sessionTimeoutMs: 60_000,
    rebalanceTimeoutMs: 60_000,
    protocolType: 'test',
    protocols: [{ name: 'test', metadata: Buffer.alloc(0) }],
  })
  const describe = (admin: WireClient) =>
    admin.call('DescribeGroups', 0, { groups: [lost], includeAuthorizedOperations: false })
  await fixture.eventually(
    'the member',
    async () => (await fixture.kafka('admin', describe)).groups[0]!.members.length === 1,
  )
  if (lost !== 'session') await revoke(lost, user, `read group ${lost}`)
  await fixture.cluster.pass(REBALANCE_DELAY_MS)
  expect(await fixture.cluster.done(joined)).toMatchObject({ errorCode: expected, members: [] })
  client.close()
})
