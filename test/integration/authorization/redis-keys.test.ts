import type { Redis } from 'ioredis'
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest'
import { KeyspaceRouter } from '../../../src/extensions/keyspace/router/keyspace-router.ts'
import { keyspaceService } from '../../../src/extensions/keyspace/service.ts'
import { RequestRunner } from '../../../src/extensions/keyspace/state/request-runner.ts'
import { KeyStore } from '../../../src/extensions/keyspace/store/key-store.ts'
import { AdminApi } from '../../support/fixtures/admin-api.ts'
import { KEY_COMMANDS } from './endpoints/key-commands.ts'

const WAIT = { timeout: 10_000 }
const RUN_ARGUMENTS = 'return redis.call(unpack(ARGV))'
/** Each key is named after the operations that alice has on it. */
const KEYS = ['none', 'read', 'write', 'read write']
const WAYS: Record<string, (redis: Redis, name: string, args: string[]) => Promise<unknown>> = {
  directly: (redis, name, args) => redis.call(name, args),
  'in a transaction': (redis, name, args) => redis.multi().call(name, args).exec(),
  'in a script': (redis, name, args) => redis.eval(RUN_ARGUMENTS, 0, name, ...args),
}

let api: AdminApi
beforeAll(async () => {
  const settings = { 'resp.listener': '127.0.0.1:0' }
  api = await AdminApi.start({ brokerCount: 2, isSecured: true, services: [keyspaceService], settings })
  const rules = KEYS.slice(1).flatMap((name) =>
    name.split(' ').map((operation) => ({ principal: 'User:alice', operation, type: 'key', name })),
  )
  await api.call('POST', '/v1/access/rules', { rules })
  for (const redis of connectToEach('alice')) await vi.waitFor(() => redis.set('write', 1), WAIT)
})
afterAll(() => api.stop())

/** One of the brokers leads the keyspace, and the other forwards commands to it. */
function connectToEach(as: Parameters<AdminApi['redis']>[0]): Redis[] {
  return api.brokers.map((broker) => api.redis(as, broker))
}

it.each(Object.entries(WAYS))('checks the key of every command that is sent %s', async (_, send) => {
  const check = async (redis: Redis, call: string, key: string, isAllowed: boolean) => {
    const [name, ...args] = call.split(' ').map((word) => (word === '$' ? key : word))
    const result = String(await send(redis, name!, args).catch((error) => error.previousErrors ?? error))
    expect.soft(!result.includes('permission'), `${call} with ${key}: ${result}`).toBe(isAllowed)
  }
  for (const redis of connectToEach('alice'))
    for (const [needs, calls] of Object.entries(KEY_COMMANDS))
      await Promise.all(
        calls.flatMap((call) => KEYS.map((key) => check(redis, call, key, key.includes(needs)))),
      )
})

it('limits a script to the scope of an API key, until the key is revoked', async () => {
  const scope = [{ operation: 'write', type: 'key', name: 'scoped' }]
  const { body } = await api.call<{ id: string; key: string }>('POST', '/v1/api-keys', {
    owner: 'admin',
    scope,
  })
  const headers = { authorization: `Bearer ${body.key}` }
  await expect
    .poll(async () => (await fetch(`${api.brokers[1]!.httpUrl}/v1/me`, { headers })).ok, WAIT)
    .toBe(true)
  const clients = connectToEach({ token: body.key })
  for (const redis of clients) {
    expect(await redis.eval(RUN_ARGUMENTS, 0, 'SET', 'scoped', 1)).toBe('OK')
    for (const call of ['GET scoped', 'SET other 1', 'FLUSHALL', 'PUBLISH news 1'])
      await expect(redis.eval(RUN_ARGUMENTS, 0, ...call.split(' '))).rejects.toThrow('permission')
  }
  await api.call('DELETE', `/v1/api-keys/${body.id}`)
  for (const redis of clients)
    await expect
      .poll(() => redis.eval('return 1', 0).catch(String), WAIT)
      .toEqual(expect.stringContaining('NOAUTH'))
})

it("lets FLUSHDB delete only the caller's own keys, unless it has alter on the cluster", async () => {
  const admin = api.redis()
  const alice = api.redis('alice')
  const bob = api.redis('bob')
  for (const redis of [admin, alice, bob]) await redis.select(5)
  await admin.mset('none', 1, 'read write', 1)
  await alice.set('write', 1)
  await bob.flushdb()
  await expect(alice.flushdb()).rejects.toThrow(/^NOPERM FLUSHDB deleted nothing.*'alter' permission/)
  expect(await admin.del('read write')).toBe(1)
  expect(await admin.dbsize()).toBe(2)
  await alice.flushdb()
  expect(await admin.keys('*')).toEqual(['none'])
  await admin.flushdb()
  expect(await admin.dbsize()).toBe(0)
})

it('audits a denied command and FLUSHALL', async () => {
  await expect(api.redis('bob').get('audited')).rejects.toThrow('NOPERM')
  await api.redis().flushall()
  const events = async () => (await api.call('GET', '/v1/audit-events')).body['events']
  const event = (fields: object) => expect.objectContaining({ event: 'access', ...fields })
  await expect
    .poll(events, WAIT)
    .toEqual(
      expect.arrayContaining([
        event({ user: 'bob', name: 'audited', allowed: false }),
        event({ user: 'admin', allowed: true, operation: 'alter' }),
      ]),
    )
})

it('audits the decisions that only the leader makes, but not the keys that a listing skips', async () => {
  const rules = [{ principal: 'User:bob', operation: 'read', type: 'key', name: 'own' }]
  await api.call('POST', '/v1/access/rules', { rules })
  const admin = api.redis()
  const bob = api.redis('bob')
  await admin.set('skipped', 1)
  await bob.keys('*')
  await expect(bob.watch('watched')).rejects.toThrow('NOPERM')
  await expect(bob.mget(...Array(200).fill('own'), 'late')).rejects.toThrow('NOPERM')
  await bob.eval("redis.pcall('get', 'caught')", 0)
  await api.call('POST', '/v1/access/rules', {
    rules: [{ ...rules[0], operation: 'alter', type: 'cluster', name: 'kafka-cluster' }],
  })
  await bob.eval(RUN_ARGUMENTS, 0, 'FLUSHALL')
  const decisions = async () => {
    const { body } = await api.call<{ events: { name: string; allowed: boolean }[] }>(
      'GET',
      '/v1/audit-events?user=bob',
    )
    return body.events.map(({ name, allowed }) => `${name} ${allowed}`)
  }
  await expect
    .poll(decisions, WAIT)
    .toEqual(expect.arrayContaining(['watched false', 'late false', 'caught false', 'kafka-cluster true']))
  expect(await decisions()).not.toContain('skipped false')
})

it('narrows KEYS to a prefix only if its cost cannot reveal hidden keys', async () => {
  const search = vi.spyOn(KeyStore.prototype, 'keysWithPrefix')
  const alice = api.redis('alice')
  const rule = { principal: 'User:alice', operation: 'read', type: 'key' }
  await api.call('POST', '/v1/access/rules', { rules: [{ ...rule, name: 'app:', pattern: 'prefixed' }] })
  for (const pattern of ['app:*', 'read*', 'none*']) await alice.keys(pattern)
  await api.call('POST', '/v1/access/rules', { rules: [{ ...rule, name: 'app:secret', permission: 'deny' }] })
  for (const pattern of ['app:s*', 'app:t*']) await alice.keys(pattern)
  expect(search.mock.calls.flat()).toEqual(['app:', '', '', '', ''])
  search.mockRestore()
})

it('checks a transaction and a blocking command once on the leader, unless the ACLs have changed', async () => {
  const rule = { principal: 'User:alice', operation: 'all', type: 'key', name: 'once' }
  await api.call('POST', '/v1/access/rules', { rules: [rule] })
  const leaderCheck = vi.spyOn(RequestRunner.prototype, 'denial')
  onTestFinished(() => void vi.restoreAllMocks())
  const counts: number[] = []
  for (const redis of connectToEach('alice')) {
    await vi.waitFor(() => redis.del('once'), WAIT)
    leaderCheck.mockClear()
    await redis.multi().rpush('once', 'a').exec()
    expect(await redis.blpop('once', 1)).toEqual(['once', 'a'])
    counts.push(leaderCheck.mock.calls.length)
  }
  expect(counts.toSorted()).toEqual([0, 4])
  const [queued, blocked, probe] = [0, 1, 2].map(() => connectToEach('alice')[counts.indexOf(0)]!)
  await queued!.call('MULTI')
  expect(await queued!.call('RPUSH', 'once', 'b')).toBe('QUEUED')
  const popped = blocked!.blpop('once', 0).catch(String)
  await expect.poll(() => probe!.info('clients'), WAIT).toContain('blocked_clients:1')
  await api.call('POST', '/v1/access/rules', { rules: [{ ...rule, permission: 'deny' }] })
  await expect.poll(() => probe!.llen('once').catch(String), WAIT).toContain('NOPERM')
  await expect(queued!.call('EXEC')).rejects.toThrow(/^EXECABORT.*NOPERM/)
  await api.redis().rpush('once', 'c')
  expect(await popped).toContain('NOPERM')
})

it('checks a command once on the leader, and again if the ACLs changed while it waited', async () => {
  const leaderCheck = vi.spyOn(RequestRunner.prototype, 'denial')
  onTestFinished(() => void vi.restoreAllMocks())
  const clients = connectToEach('alice')
  const counts: number[] = []
  for (const redis of clients) {
    leaderCheck.mockClear()
    await redis.set('write', 1)
    counts.push(leaderCheck.mock.calls.length)
  }
  expect(counts.toSorted()).toEqual([0, 1])
  const { send } = KeyspaceRouter.prototype
  vi.spyOn(KeyspaceRouter.prototype, 'send').mockImplementationOnce(async function (
    this: KeyspaceRouter,
    turns,
  ) {
    const rule = {
      principal: 'User:alice',
      operation: 'write',
      type: 'key',
      name: 'write',
      permission: 'deny',
    }
    await api.call('POST', '/v1/access/rules', { rules: [rule] })
    // A transaction is checked when it is queued, without the leader.
    await probe.call('MULTI')
    await expect.poll(() => probe.call('SET', 'write', 3).catch(String), WAIT).toContain('NOPERM')
    return send.call(this, turns)
  })
  const held = clients[counts.indexOf(0)]!
  const probe = connectToEach('alice')[counts.indexOf(0)]!
  await expect(held.set('write', 2)).rejects.toThrow('NOPERM this user')
})
