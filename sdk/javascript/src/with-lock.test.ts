import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { ManualEnvironment } from '../../../src/base/environment.ts'
import { lockService } from '../../../src/extensions/locks/service.ts'
import { MemoryBroker } from '../../../test/support/brokers/memory-broker.ts'
import { advanceUntilSettled, settled, until } from '../../../test/support/runtime/wait.ts'
import { createClient, type HttpClient, type LockHandle, withLock } from './client.ts'

let broker: MemoryBroker
let client: HttpClient
beforeAll(async () => {
  broker = await MemoryBroker.withServices(lockService.clone())
  client = createClient(broker.httpUrl)
})
afterAll(() => broker.stop())

async function getLock(name: string) {
  return (await client.GET('/v1/locks/{name}', { params: { path: { name } } })).data
}

/** Resolves when the lock is lost. */
function waitForLoss({ lost }: LockHandle): Promise<void> {
  return new Promise((resolve) => lost.addEventListener('abort', () => resolve()))
}

describe('withLock', () => {
  it('grants the lock exclusively in FIFO order, and releases it even if the callback throws', async () => {
    const seen: string[] = []
    const work = (owner: string) => () =>
      withLock(client, 'job', { owner }, async ({ token }) => {
        seen.push(owner)
        expect((await getLock('job')).holders).toMatchObject([{ owner, token }])
        if (owner === 'bob') throw new Error('bob fails')
        return owner
      })
    const first = withLock(client, 'job', {}, async () => {
      const others: Promise<string>[] = []
      for (const owner of ['ann', 'bob', 'cid']) {
        others.push(work(owner)())
        while ((await getLock('job')).waiting < others.length);
      }
      return others
    })
    // The promises are returned in an array, so the first holder does not await them while it has the lock.
    const outcomes = await Promise.allSettled(await first)
    expect(outcomes.map(({ status }) => status)).toEqual(['fulfilled', 'rejected', 'fulfilled'])
    expect(seen).toEqual(['ann', 'bob', 'cid'])
    expect((await getLock('job')).holders).toEqual([])
  })

  it('does not run the callback if the lock is not acquired in time', async () => {
    const within = withLock(client, 'taken', {}, () =>
      withLock(client, 'taken', { wait_ms: 10 }, async () => 'never'),
    )
    await expect(within).rejects.toMatchObject({ type: 'urn:millrace:problem:lock-held' })
    await expect(withLock(client, 'a/b', {}, async () => 'never')).rejects.toMatchObject({ status: 400 })
  })

  it('detects a lost lock at the next renewal', async () => {
    const time = new ManualEnvironment()
    await withLock(client, 'broken', { ttl_ms: 60_000, time }, async (lock) => {
      const lost = waitForLoss(lock)
      time.advance(20_000)
      await settled()
      expect(lock.lost.aborted).toBe(false)
      const params = { path: { name: 'broken' }, query: { token: lock.token } }
      await client.DELETE('/v1/locks/{name}', { params })
      // The previous renewal may still be in flight.
      await until(() => lock.lost.aborted, { environment: time, stepMs: 1_000 })
      await lost
    })
  })

  it('signals the loss before the lease expires if no broker is reachable', async () => {
    const time = new ManualEnvironment()
    let isPartitioned = false
    const partitionedClient = createClient(broker.httpUrl, {
      fetch: (request) => (isPartitioned ? Promise.reject(new TypeError('cut off')) : fetch(request)),
    })
    await withLock(partitionedClient, 'cut', { ttl_ms: 60_000, time }, async (lock) => {
      isPartitioned = true
      const sinceMs = time.monotonicMs()
      await until(() => lock.lost.aborted, { environment: time, stepMs: 1_000 })
      expect(time.monotonicMs() - sinceMs).toBe(45_000)
    })
    expect((await getLock('cut')).holders).toHaveLength(1)
  })

  it('retries during an outage, but fails if the broker was never reachable', async () => {
    const time = new ManualEnvironment()
    const failRequest = () => Promise.reject(new TypeError('cut off'))
    const unreachableClient = createClient(broker.httpUrl, { fetch: failRequest })
    await expect(withLock(unreachableClient, 'shaky', { time }, async () => 'done')).rejects.toThrow(
      'cut off',
    )
    const responses = [async () => new Response(null, { status: 503 }), failRequest]
    const flakyClient = createClient(broker.httpUrl, {
      fetch: (request) => responses.shift()?.() ?? fetch(request),
    })
    const done = withLock(flakyClient, 'shaky', { time, ttl_ms: 60_000 }, async () => 'done')
    expect(await advanceUntilSettled(time, done)).toBe('done')
  })
})
