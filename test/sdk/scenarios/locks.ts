import { expect } from 'vitest'
import { eventually, expectError, HOUR_MS, LEASE_MS, type Scenarios } from './scenario.ts'

export const LOCK_SCENARIOS: Scenarios = {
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
    const [{ proxy: frozen }, { proxy: healthy }] = [await connectViaProxy(), await connectViaProxy()]
    const client = await connect({ urls: [frozen.url, healthy.url], request_timeout_ms: 30_000 })
    const holder = client.start('locks.hold', { name, owner: 'ann', ttl_ms: 1.5 * LEASE_MS })
    const scope = await holder.next('started')
    frozen.fault = 'hang'
    await eventually(() => expect(healthy.count(/\/renew /)).toBeGreaterThanOrEqual(2))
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
    await eventually(async () =>
      expect(await broker.send(`GET /v1/locks/${name}`)).toMatchObject({ waiting: 1 }),
    )
    await client.stop(candidate)
    await client.finish(scope)
    await eventually(async () => expect(await client.call('locks.try', { name })).toBe(true))
    expect(candidate.events.started).toEqual([])
  },

  async 'elects one leader, and a deposed leader campaigns again'({ client, broker, name }) {
    const ann = client.start('locks.elect', { name, owner: 'ann', ttl_ms: LEASE_MS })
    const { token } = await ann.next('started')
    const bob = client.start('locks.elect', { name, owner: 'bob', ttl_ms: HOUR_MS })
    await eventually(async () =>
      expect(await broker.send(`GET /v1/locks/${name}`)).toMatchObject({ waiting: 1 }),
    )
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
}
