import { EventEmitter } from 'node:events'
import type { Worker } from 'node:worker_threads'
import { describe, expect, it } from 'vitest'
import { ManualEnvironment } from '../../base/environment.ts'
import { saltPassword, saltPasswordSync } from '../../protocol/scram/keys.ts'
import { HASH_WORKER_READY, type HashTask, PasswordHasher } from './password-hasher.ts'

const SALT = Buffer.from('salt')

/** A fake worker thread that runs one task per call of `step`. */
class ManualThread extends EventEmitter {
  readonly tasks: HashTask[] = []
  unref(): void {}
  postMessage(task: HashTask): void {
    this.tasks.push(task)
  }
  terminate(): Promise<number> {
    this.emit('exit', 1)
    return Promise.resolve(1)
  }
  step(): void {
    const { mechanism, password, salt, iterations } = this.tasks.shift()!
    this.emit('message', new Uint8Array(saltPasswordSync(mechanism, password, salt, iterations)))
  }
}

describe('password hashing thread', () => {
  const environment = new ManualEnvironment()
  const threads: ManualThread[] = []
  const passwords = new PasswordHasher(environment, () => {
    threads.push(new ManualThread())
    return threads.at(-1) as unknown as Worker
  })
  const hash = (password: string) => passwords.hash('SCRAM-SHA-256', password, SALT, 4096)
  const expected = (password: string) => saltPassword('SCRAM-SHA-256', password, SALT, 4096)

  it('is bypassed while it starts, and receives all tasks once ready', async () => {
    expect(await hash('a')).toEqual(await expected('a'))
    expect(threads.map(({ tasks }) => tasks.length)).toEqual([0])
    threads[0]!.emit('message', HASH_WORKER_READY)
    const both = [hash('b'), hash('c')]
    threads[0]!.step()
    threads[0]!.step()
    expect(await Promise.all(both)).toEqual([await expected('b'), await expected('c')])
  })

  it('is replaced after a crash without losing pending tasks', async () => {
    const last = hash('d')
    await threads[0]!.terminate()
    expect(await last).toEqual(await expected('d'))
    expect(await hash('e')).toEqual(await expected('e'))
    expect(threads).toHaveLength(2)
  })

  it('exits after one idle minute', async () => {
    threads[1]!.emit('message', HASH_WORKER_READY)
    let hasEnded = false
    threads[1]!.once('exit', () => {
      hasEnded = true
    })
    environment.advance(59_000)
    const last = hash('f')
    environment.advance(59_000)
    threads[1]!.step()
    await last
    environment.advance(59_000)
    expect(hasEnded).toBe(false)
    environment.advance(1_000)
    expect(hasEnded).toBe(true)
  })
})

describe('password hashing without a worker thread', () => {
  it('succeeds if the thread cannot be started', async () => {
    const passwords = new PasswordHasher(new ManualEnvironment(), () => {
      throw new Error('no more threads')
    })
    expect(await passwords.hash('SCRAM-SHA-512', 'a', SALT, 4096)).toHaveLength(64)
  })
})
