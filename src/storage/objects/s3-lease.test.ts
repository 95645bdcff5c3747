import { expect, it, vi } from 'vitest'
import { FaultyStore, OUTAGE } from '../../../test/support/fakes/faulty-store.ts'
import { nextTurn } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { sleep } from '../../base/timing.ts'
import { listObjects, StoreError } from './object-store.ts'
import { S3Lease } from './s3-lease.ts'

/** An in-memory S3 object that supports conditional writes. */
class MemoryObject {
  readonly store = new FaultyStore('/place')
  content: { holder: string; version: string; modifiedMs?: number } | null = null
  isReachable = true
  #count = 0

  #assertReachable(): void {
    if (!this.isReachable) throw new StoreError('unavailable', 'no answer')
  }

  async read(): Promise<{ holder: string; version: string }> {
    this.#assertReachable()
    if (this.content === null) throw new StoreError('missing', 'none')
    return this.content
  }

  async write(holder: string, version: string | null): Promise<string> {
    this.#assertReachable()
    if ((this.content?.version ?? null) !== version) throw new StoreError('exists', 'another')
    this.content = { holder, version: String(this.#count++) }
    return this.content.version
  }

  async delete(version?: string): Promise<void> {
    if (version !== undefined && this.content?.version !== version) throw new StoreError('exists', 'another')
    this.content = null
  }
}

async function advanceSeconds(environment: ManualEnvironment, seconds: number): Promise<void> {
  for (let second = 0; second < seconds; second++) {
    environment.advance(1_000)
    for (let turn = 0; turn < 5; turn++) await nextTurn()
  }
}

it("keeps a successor's lock if the deletion arrives late", async () => {
  const object = new MemoryObject()
  const lease = await S3Lease.acquire(object, new ManualEnvironment(), 'first', 0, () => {})
  object.delete = async (version) => {
    await object.write('second', object.content!.version)
    await MemoryObject.prototype.delete.call(object, version)
  }
  await lease.release()
  expect(object.content?.holder).toBe('second')
})

it('deletes the lock if it is released during a renewal', async () => {
  const environment = new ManualEnvironment()
  const object = new MemoryObject()
  const lease = await S3Lease.acquire(object, environment, 'first', 0, () => {})
  environment.advance(5_000)
  await lease.release()
  expect([object.content, await listObjects(object.store, '')]).toEqual([null, []])
})

it('keeps a lease while its holder renews it, and hands it over after it expires', async () => {
  const environment = new ManualEnvironment()
  const object = new MemoryObject()
  const first = await S3Lease.acquire(object, environment, 'first', 0, () => {})
  let second: S3Lease | null = null
  const waited: string[] = []
  void S3Lease.acquire(object, environment, 'second', 600_000, (message) => waited.push(message)).then(
    (lease) => {
      second = lease
    },
  )
  await advanceSeconds(environment, 120)
  expect({ isHeld: first.isHeld, second }).toEqual({ isHeld: true, second: null })
  expect(waited[0]).toContain('in use by first')
  // Isolate the first holder. It must detect the loss before the second one acquires the lease.
  object.store.fault = (operation, key, send) => (operation === 'put' ? OUTAGE(operation, key, send) : send())
  let bothHeld = false
  for (let tick = 0; tick < 60; tick++) {
    await advanceSeconds(environment, 1)
    bothHeld ||= first.isHeld && second !== null
  }
  expect({ bothHeld, isHeld: first.isHeld }).toEqual({ bothHeld: false, isHeld: false })
  expect(second!.isHeld).toBe(true)
  await first.release()
  expect(object.content).not.toBeNull()
})

it('keeps a lease whose renewal seemed to fail, but took effect at once or later', async () => {
  const environment = new ManualEnvironment()
  const object = new MemoryObject()
  const lease = await S3Lease.acquire(object, environment, 'first', 0, () => {})
  let late = async (): Promise<unknown> => null
  const faults: ((send: typeof late) => Promise<unknown>)[] = [
    (send) => send().then(() => Promise.reject(new StoreError('unavailable', 'no answer'))),
    (send) => {
      late = send
      return Promise.reject(new StoreError('unavailable', 'no answer'))
    },
    (send) => late().then(send),
  ]
  object.store.fault = (operation, _, send) => (operation === 'put' ? faults.shift()?.(send) : null) ?? send()
  for (let second = 0; second < 45; second++) {
    await advanceSeconds(environment, 1)
    expect(lease.isHeld).toBe(true)
  }
  await lease.release()
  expect({ faults, content: object.content }).toEqual({ faults: [], content: null })
})

it('does not take the lock of a process with the same name for its own', async () => {
  const environment = new ManualEnvironment()
  const object = new MemoryObject()
  await S3Lease.acquire(object, environment, 'pod, process 1', 0, () => {})
  const second = S3Lease.acquire(object, environment, 'pod, process 1', 0, () => {})
  await expect(second).rejects.toMatchObject({ kind: 'locked' })
})

it.each([
  ['takes over an abandoned lock', false, 'held'],
  ['gives up on a holder that only looks gone to a wrong clock', true, 'locked'],
])('%s, even without a timeout', async (_, isAlive, expected) => {
  const environment = new ManualEnvironment()
  const object = new MemoryObject()
  const modifiedMs = environment.wallMs() - 3_600_000
  object.content = { holder: 'other', version: 'a', modifiedMs }
  let outcome = 'waiting'
  void S3Lease.acquire(object, environment, 'next', 0, () => {})
    .then(
      () => 'held',
      (error: StoreError) => error.kind,
    )
    .then((result) => {
      outcome = result
    })
  await advanceSeconds(environment, 39)
  expect(outcome).toBe('waiting')
  if (isAlive) object.content = { holder: 'other', version: 'b', modifiedMs }
  await advanceSeconds(environment, 4)
  expect(outcome).toBe(expected)
})

it('writes no key twice while it is held or awaited, and keeps one renewal', async () => {
  const environment = new ManualEnvironment()
  const object = new MemoryObject()
  await object.store.direct.put('locks/left-by-a-crash', Buffer.from('x'))
  const lease = await S3Lease.acquire(object, environment, 'first', 0, () => {})
  const write = vi.spyOn(object, 'write')
  void S3Lease.acquire(object, environment, 'second', 600_000, () => {})
  await advanceSeconds(environment, 101)
  const written = object.store.requests.filter(([operation]) => operation === 'put').map(([, key]) => key)
  expect([lease.isHeld, write.mock.calls, new Set(written).size]).toEqual([true, [], 20])
  expect((await listObjects(object.store, '')).map(({ key }) => key)).toEqual(written.slice(19))
})

it('does not revive a lease after a pause of its holder', async () => {
  const environment = new ManualEnvironment()
  const object = new MemoryObject()
  const lease = await S3Lease.acquire(object, environment, 'first', 0, () => {})
  object.store.fault = async (_operation, _key, send) => {
    object.store.fault = null
    await sleep(environment, 16_000)
    return send()
  }
  await advanceSeconds(environment, 23)
  expect(lease.isHeld).toBe(false)
})

it('takes over its own expired lease at once after an outage, but only once it has released it', async () => {
  const environment = new ManualEnvironment()
  const object = new MemoryObject()
  const acquire = () => S3Lease.acquire(object, environment, 'first', 0, () => {})
  const lease = await acquire()
  object.store.fault = OUTAGE
  await advanceSeconds(environment, 21)
  object.store.fault = null
  await expect(acquire()).rejects.toMatchObject({ kind: 'locked' })
  await lease.release()
  expect([(await acquire()).isHeld, await lease.confirm()]).toEqual([true, false])
  await expect(acquire()).rejects.toMatchObject({ kind: 'locked' })
})

it('notices at once that a release which sees no renewals has taken the lock over', async () => {
  const object = new MemoryObject()
  const lease = await S3Lease.acquire(object, new ManualEnvironment(), 'first', 0, () => {})
  expect(await lease.confirm()).toBe(true)
  await object.write('release 0.1.0', object.content!.version)
  expect([await lease.confirm(), lease.isHeld]).toEqual([false, false])
})
