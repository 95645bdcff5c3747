import { expect, it } from 'vitest'
import { nextTurn } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { StoreError } from './object-store.ts'
import { S3Lease } from './s3-lease.ts'

/** An in-memory S3 object that supports conditional writes. */
class MemoryObject {
  readonly url = 's3://place'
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
  expect(object.content).toBeNull()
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
  const { write } = object
  object.write = async (holder, version) => {
    if (holder.startsWith('first')) throw new StoreError('unavailable', 'no answer')
    return write.call(object, holder, version)
  }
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
  const write = object.write.bind(object)
  let late = async (): Promise<unknown> => null
  const faults: (typeof write)[] = [
    (...args) => write(...args).then(() => Promise.reject(new StoreError('unavailable', 'no answer'))),
    (...args) => {
      late = () => write(...args)
      return Promise.reject(new StoreError('unavailable', 'no answer'))
    },
    (...args) => late().then(() => write(...args)),
  ]
  object.write = (...args) => (faults.shift() ?? write)(...args)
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
