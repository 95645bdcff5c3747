import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { ManualEnvironment } from '../../src/base/environment.ts'
import { locks } from '../../src/extensions/locks/system.ts'
import { FakeIo } from '../../test/support/fake-io.ts'
import { MemoryBroker } from '../../test/support/memory-broker.ts'
import { until } from '../../test/support/turns.ts'
import { run } from '../program.ts'

let broker: MemoryBroker
beforeAll(async () => {
  broker = await MemoryBroker.hosting(locks.another())
})
afterAll(() => broker.stop())

/** Begins to run a script of the shell under a lock. */
function begin(name: string, script: string, ...options: readonly string[]) {
  const environment = new ManualEnvironment()
  const io = new FakeIo(environment)
  const words = ['lock', 'run', name, '--http', broker.httpUrl, ...options, '--', 'sh', '-c', script]
  return { io, environment, exitCode: run(words, io) }
}

async function holdersOf(name: string): Promise<readonly { readonly token: number }[]> {
  const response = await fetch(`${broker.httpUrl}/v1/locks/${name}`)
  return ((await response.json()) as { holders: { token: number }[] }).holders
}

async function held(name: string): Promise<number> {
  for (;;) {
    const [holder] = await holdersOf(name)
    if (holder !== undefined) return holder.token
  }
}

async function release(name: string, token: number): Promise<void> {
  await fetch(`${broker.httpUrl}/v1/locks/${name}?token=${token}`, { method: 'DELETE' })
}

describe('millrace lock run', () => {
  it('runs a program under the lock, which knows the token, and ends as that does', async () => {
    const { exitCode } = begin('job', 'exit $((MILLRACE_LOCK_TOKEN + 40))')
    expect(await exitCode).toBe(41)
    expect(await holdersOf('job')).toEqual([])
    expect(await begin('job', 'kill -KILL $$').exitCode).toBe(137)
  })

  it('ends all that the program has started when the lock is lost', async () => {
    const { io, environment, exitCode } = begin('lost', 'sleep 1000 & wait')
    await release('lost', await held('lost'))
    let isOver = false
    void exitCode.then(() => {
      isOver = true
    })
    await until(() => isOver, { environment, stepMs: 100 })
    expect(await exitCode).toBe(1)
    expect(io.notes).toEqual([
      'error: lost lock lost, so sh was terminated; another client may now hold the lock',
    ])
  })

  it('hands an interrupt on to the program, and waits for no lock any more', async () => {
    const first = begin('busy', 'trap "exit 5" TERM; while :; do sleep 0.01; done')
    const token = await held('busy')
    const second = begin('busy', 'exit 0')
    while (
      ((await (await fetch(`${broker.httpUrl}/v1/locks/busy`)).json()) as { waiting: number }).waiting === 0
    );
    second.io.interrupt()
    expect(await second.exitCode).toBe(1)
    expect(second.io.notes).toEqual(['error: interrupted while waiting for lock busy'])
    first.io.interrupt()
    expect([5, 143]).toContain(await first.exitCode)
    await release('busy', token)
  })

  it('says that there is no such program', async () => {
    const io = new FakeIo()
    const words = ['lock', 'run', 'a', '--http', broker.httpUrl, '--']
    expect(await run([...words, 'no-such-program'], io)).toBe(1)
    expect(await run([...words, 'echo hi'], io)).toBe(1)
    expect(io.notes).toEqual([
      'error: cannot run no-such-program: the program, or the interpreter in its #! line, was not found',
      "error: cannot run echo hi: program not found; to run a shell command, use -- sh -c 'echo hi'",
    ])
  })
})
