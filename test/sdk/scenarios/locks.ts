import { expect } from 'vitest'
import type { HttpBroker } from '../brokers.ts'
import { eventually, expectError, HOUR_MS, LEASE_MS, type Scenarios } from './scenario.ts'

function untilWaiting(broker: HttpBroker, name: string, waiting: number): Promise<unknown> {
  return eventually(async () => expect(await broker.send(`GET /v1/locks/${name}`)).toMatchObject({ waiting }))
}

export const LOCK_SCENARIOS: Scenarios = {
  async 'keeps its position among the waiters from one long poll to the next'({
    connectViaProxy,
    broker,
    name,
  }) {
    const { client, proxy } = await connectViaProxy()
    const scope = await client.start('locks.hold', { name, owner: 'ann' }).next('started')
    const bob = client.start('locks.hold', { name, owner: 'bob' })
    await untilWaiting(broker, name, 1)
    const later = broker.send(`PUT /v1/locks/${name}`, { owner: 'cid', wait_ms: HOUR_MS })
    await eventually(() => expect(proxy.count(/"bob"/)).toBeGreaterThanOrEqual(3))
    await client.finish(scope)
    const started = bob.next('started')
    expect(await Promise.race([started.then(() => 'bob'), later.then(() => 'cid')])).toBe('bob')
    await client.finish(await started)
    await later
  },

  async 'cancels the work of a paused holder'({ client, connectInNewProcess, name }) {
    const paused = await connectInNewProcess()
    const stale = paused.start('locks.hold', { name, owner: 'ann', ttl_ms: LEASE_MS })
    const { token } = await stale.next('started')
    paused.signal('SIGSTOP')
    const successor = await client.start('locks.hold', { name, owner: 'bob' }).next('started')
    expect(successor.token).toBeGreaterThan(token)
    paused.signal('SIGCONT')
    await stale.next('cancelled')
    await expectError(stale.result, 'LockLost')
    expect(await client.call('locks.get', { name })).toMatchObject({ holders: [{ owner: 'bob' }] })
    await client.finish(successor)
  },

  async 'renews a lock, and hands it to a client that waited longer than its TTL'({ connectViaProxy, name }) {
    const { client, proxy } = await connectViaProxy()
    const ann = client.start('locks.hold', { name, owner: 'ann', ttl_ms: LEASE_MS })
    const scope = await ann.next('started')
    const bob = client.start('locks.hold', { name, owner: 'bob', ttl_ms: LEASE_MS })
    await eventually(() => expect(proxy.count(/\/renew /)).toBeGreaterThanOrEqual(4))
    expect(bob.events.started).toEqual([])
    await client.finish(scope)
    await ann.result
    await client.finish(await bob.next('started'))
    await bob.result
  },

  async 'keeps a lock if one broker stops responding'({ connect, connectViaProxy, name }) {
    const { proxy: frozen } = await connectViaProxy()
    const { proxy: healthy } = await connectViaProxy()
    const client = await connect({ urls: [frozen.url, healthy.url], request_timeout_ms: 30_000 })
    // The healthy broker gets one attempt, of a sixth of the TTL. That must be enough on a busy machine.
    const holder = client.start('locks.hold', { name, owner: 'ann', ttl_ms: 6 * LEASE_MS })
    const scope = await holder.next('started')
    frozen.fault = 'hang'
    await eventually(() => expect(healthy.count(/\/renew /)).toBeGreaterThanOrEqual(2))
    expect(frozen.count(/\/renew /)).toBeGreaterThan(0)
    await client.finish(scope)
    await holder.result
  },

  async 'cancels the work of a disconnected holder before another gets the lock'({
    client: direct,
    connectViaProxy,
    name,
  }) {
    const { client, proxy } = await connectViaProxy()
    const holder = client.start('locks.hold', { name, owner: 'ann', ttl_ms: LEASE_MS })
    await holder.next('started')
    proxy.fault = 'hang'
    const successor = await direct.start('locks.hold', { name, owner: 'bob' }).next('started')
    expect(holder.events.cancelled).toHaveLength(1)
    proxy.fault = undefined
    proxy.disconnectAll()
    await expectError(holder.result, 'LockLost')
    await direct.finish(successor)
  },

  async 'cancels the work if the broker rejects a renewal'({ client, broker, name }) {
    const holder = client.start('locks.hold', { name, owner: 'ann', ttl_ms: LEASE_MS })
    const { token } = await holder.next('started')
    await broker.send(`DELETE /v1/locks/${name}?token=${token}`)
    await holder.next('cancelled')
    await expectError(holder.result, 'LockLost')
  },

  async 'excludes other clients until the scope ends, even with an exception'({ client, name }) {
    const holder = client.start('locks.hold', { name, owner: 'ann' })
    const scope = await holder.next('started')
    expect(await client.call('locks.list')).toContainEqual(expect.objectContaining({ name }))
    expect(await client.call('locks.try', { name })).toBe(false)
    await expectError(client.call('locks.hold', { name, owner: 'bob', wait_ms: 200 }), 'LockTimeout')
    await client.finish(scope, { throw: 'retryable' })
    expect(String(await holder.result.catch(String))).toContain('boom')
    expect(await client.call('locks.try', { name })).toBe(true)
  },

  async 'acquires and releases a lock although both responses are lost'({ connectViaProxy, name }) {
    const { client, proxy } = await connectViaProxy()
    proxy.failOnce(/^PUT/, 'drop-response')
    proxy.failOnce(/^DELETE/, 'drop-response')
    const holder = client.start('locks.hold', { name, owner: 'ann', ttl_ms: HOUR_MS })
    await client.finish(await holder.next('started'))
    await holder.result
    expect(await client.call('locks.try', { name })).toBe(true)
  },

  async 'does not grant the lock to a candidate that has stopped'({ client, broker, name }) {
    const holder = client.start('locks.hold', { name, owner: 'ann' })
    const scope = await holder.next('started')
    const candidate = client.start('locks.elect', { name, owner: 'bob', ttl_ms: HOUR_MS })
    await untilWaiting(broker, name, 1)
    await client.stop(candidate)
    await client.finish(scope)
    await eventually(async () => expect(await client.call('locks.try', { name })).toBe(true))
    expect(candidate.events.started).toEqual([])
  },

  async 'elects one leader, and a deposed leader campaigns again'({ client, broker, name }) {
    const ann = client.start('locks.elect', { name, owner: 'ann', ttl_ms: LEASE_MS })
    const { token } = await ann.next('started')
    const bob = client.start('locks.elect', { name, owner: 'bob', ttl_ms: HOUR_MS })
    await untilWaiting(broker, name, 1)
    expect(bob.events.started).toEqual([])
    await broker.send(`DELETE /v1/locks/${name}?token=${token}`)
    await ann.next('cancelled')
    await bob.next('started')
    await client.stop(bob)
    await bob.next('cancelled')
    expect((await ann.next('started')).token).toBeGreaterThan(token)
    await client.stop(ann)
    expect(await client.call('locks.try', { name })).toBe(true)
  },

  async 'receives the lock although the response that ends its wait is lost'({
    connectViaProxy,
    broker,
    name,
  }) {
    const { client, proxy } = await connectViaProxy()
    const scope = await client.start('locks.hold', { name, owner: 'ann' }).next('started')
    proxy.failOnce(/"wait_ms":[1-9]/, 'drop-response')
    const bob = client.start('locks.hold', { name, owner: 'bob', ttl_ms: HOUR_MS, wait_ms: 20_000 })
    await untilWaiting(broker, name, 1)
    await client.finish(scope)
    await client.finish(await bob.next('started'))
    await bob.result
  },

  async 'releases a lock that is granted while its candidate stops'({ connectViaProxy, name }) {
    const { client, proxy } = await connectViaProxy()
    proxy.fault = 'drop-response'
    const candidate = client.start('locks.elect', { name, owner: 'ann', ttl_ms: HOUR_MS })
    await eventually(() => expect(proxy.count(/^PUT/)).toBeGreaterThanOrEqual(2))
    await client.stop(candidate)
    proxy.fault = undefined
    await eventually(async () => expect(await client.call('locks.try', { name })).toBe(true))
    expect(candidate.events.started).toEqual([])
  },

  async 'resigns as the leader when the client closes'({ client, broker, name }) {
    const leader = client.start('locks.elect', { name, owner: 'ann', ttl_ms: HOUR_MS })
    await leader.next('started')
    await client.call('close')
    await leader.result
    expect(await broker.send(`GET /v1/locks/${name}`)).toMatchObject({ holders: [] })
  },

  async 'cancels holders and waiters when the client closes'({ client, broker, name }) {
    const holder = client.start('locks.hold', { name, owner: 'ann', ttl_ms: HOUR_MS })
    const { token } = await holder.next('started')
    const waiter = client.start('locks.hold', { name, owner: 'bob', ttl_ms: HOUR_MS })
    await untilWaiting(broker, name, 1)
    await client.call('close')
    await broker.send(`DELETE /v1/locks/${name}?token=${token}`)
    await expectError(waiter.next('started'), 'Millrace')
    await eventually(() => expect(holder.events.cancelled).toHaveLength(1))
    await expectError(holder.result, 'LockLost')
  },

  async 'fences counters and jobs, so that a stale holder cannot change them'({ client, broker, name }) {
    await client.call('queues.set', { name })
    const holder = client.start('locks.hold', { name, owner: 'ann', ttl_ms: HOUR_MS })
    const { work: fence, token } = await holder.next('started')
    const increment = { namespace: name, name, by: '1' }
    const changes = () => [
      client.call('counters.increment', { ...increment, fence }),
      client.enqueue(name, { fence }),
    ]
    await Promise.all(changes())
    await broker.send(`DELETE /v1/locks/${name}?token=${token}`)
    for (const error of await Promise.all(changes().map((change) => expectError(change, 'Conflict'))))
      expect(error).toMatchObject({ type: 'fence-stale' })
    expect(await client.call('counters.increment', increment)).toBe('2')
    expect(await client.call('queues.get', { name })).toMatchObject({ counts: { waiting: 1 } })
  },
}
