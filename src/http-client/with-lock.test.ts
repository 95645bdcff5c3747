import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { MemoryBroker } from '../../test/support/memory-broker.ts'
import { advanceUntilSettled, settled, until } from '../../test/support/turns.ts'
import { ManualEnvironment } from '../base/environment.ts'
import { locks } from '../extensions/locks/system.ts'
import { createClient, type HttpClient, type LockHandle, withLock } from './client.ts'

let broker: MemoryBroker
let client: HttpClient
beforeAll(async () => {
  broker = await MemoryBroker.hosting(locks.another())
  client = createClient(broker.httpUrl)
})
afterAll(() => broker.stop())

async function show(name: string) {
  return (await client.GET('/v1/locks/{name}', { params: { path: { name } } })).data
}

/** Resolves when the lock is lost. */
function loss({ lost }: LockHandle): Promise<void> {
  return new Promise((resolve) => lost.addEventListener('abort', () => resolve()))
}

describe('work under a lock', () => {
  it('has it alone, in the order in which it was asked for, and releases it also when it fails', async () => {
    const seen: string[] = []
    const work = (owner: string) => () =>
      withLock(client, 'job', { owner }, async ({ token }) => {
        seen.push(owner)
        expect((await show('job')).holders).toMatchObject([{ owner, token }])
        if (owner === 'bob') throw new Error('bob fails')
        return owner
      })
    const first = withLock(client, 'job', {}, async () => {
      const others: Promise<string>[] = []
      for (const owner of ['ann', 'bob', 'cid']) {
        others.push(work(owner)())
        while ((await show('job')).waiting < others.length);
      }
      return others
    })
    // An array would be waited for as it is.
    const outcomes = await Promise.allSettled(await first)
    expect(outcomes.map(({ status }) => status)).toEqual(['fulfilled', 'rejected', 'fulfilled'])
    expect(seen).toEqual(['ann', 'bob', 'cid'])
    expect((await show('job')).holders).toEqual([])
  })

  it('is not begun where the lock is not to be had in time', async () => {
    const within = withLock(client, 'taken', {}, () =>
      withLock(client, 'taken', { wait_ms: 10 }, async () => 'never'),
    )
    await expect(within).rejects.toMatchObject({ type: 'urn:millrace:problem:lock-held' })
    await expect(withLock(client, 'a/b', {}, async () => 'never')).rejects.toMatchObject({ status: 400 })
  })

  it('hears that the lock was taken from it at the next renewal', async () => {
    const time = new ManualEnvironment()
    await withLock(client, 'broken', { ttl_ms: 60_000, time }, async (lock) => {
      const lost = loss(lock)
      time.advance(20_000)
      await settled()
      expect(lock.lost.aborted).toBe(false)
      const params = { path: { name: 'broken' }, query: { token: lock.token } }
      await client.DELETE('/v1/locks/{name}', { params })
      // The renewal before may still be under way.
      await until(() => lock.lost.aborted, { environment: time, stepMs: 1_000 })
      await lost
    })
  })

  it('hears in good time that no broker answers', async () => {
    const time = new ManualEnvironment()
    let isCut = false
    const cut = createClient(broker.httpUrl, {
      fetch: (request) => (isCut ? Promise.reject(new TypeError('cut off')) : fetch(request)),
    })
    await withLock(cut, 'cut', { ttl_ms: 60_000, time }, async (lock) => {
      isCut = true
      const sinceMs = time.monotonicMs()
      await until(() => lock.lost.aborted, { environment: time, stepMs: 1_000 })
      expect(time.monotonicMs() - sinceMs).toBe(45_000)
    })
    expect((await show('cut')).holders).toHaveLength(1)
  })

  it('waits on where a broker is not there for a while, but not for one that was never there', async () => {
    const time = new ManualEnvironment()
    const cutOff = () => Promise.reject(new TypeError('cut off'))
    const never = createClient(broker.httpUrl, { fetch: cutOff })
    await expect(withLock(never, 'shaky', { time }, async () => 'done')).rejects.toThrow('cut off')
    const answers = [async () => new Response(null, { status: 503 }), cutOff]
    const shaky = createClient(broker.httpUrl, {
      fetch: (request) => answers.shift()?.() ?? fetch(request),
    })
    const done = withLock(shaky, 'shaky', { time, ttl_ms: 60_000 }, async () => 'done')
    expect(await advanceUntilSettled(time, done)).toBe('done')
  })
})
