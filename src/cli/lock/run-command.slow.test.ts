import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { MemoryBroker } from '../../../test/support/brokers/memory-broker.ts'
import { FakeIo } from '../../../test/support/fakes/fake-cli-io.ts'
import { Child } from '../../../test/support/runtime/child-process.ts'
import { builtFile } from '../../../test/support/runtime/package-root.ts'
import { until } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { lockService } from '../../extensions/locks/service.ts'
import { runCli } from '../program.ts'

let broker: MemoryBroker
beforeAll(async () => {
  broker = await MemoryBroker.withServices(lockService.clone())
})
afterAll(() => broker.stop())

/** Starts `lock run` with a shell script, without waiting for it to exit. */
function startLockRun(name: string, script: string, ...options: readonly string[]) {
  const environment = new ManualEnvironment()
  const io = new FakeIo(environment)
  const args = ['lock', 'run', name, '--http', broker.httpUrl, ...options, '--', 'sh', '-c', script]
  return { io, environment, exitCode: runCli(args, io) }
}

async function holdersOf(name: string): Promise<readonly { readonly token: number }[]> {
  const response = await fetch(`${broker.httpUrl}/v1/locks/${name}`)
  return ((await response.json()) as { holders: { token: number }[] }).holders
}

async function waitForToken(name: string): Promise<number> {
  for (;;) {
    const [holder] = await holdersOf(name)
    if (holder !== undefined) return holder.token
  }
}

async function release(name: string, token: number): Promise<void> {
  await fetch(`${broker.httpUrl}/v1/locks/${name}?token=${token}`, { method: 'DELETE' })
}

describe('millrace lock run', () => {
  it('passes the fencing token to the program and returns its exit code', async () => {
    const { exitCode } = startLockRun('job', 'exit $((MILLRACE_LOCK_TOKEN + 40))')
    expect(await exitCode).toBe(41)
    expect(await holdersOf('job')).toEqual([])
    expect(await startLockRun('job', 'kill -KILL $$').exitCode).toBe(137)
  })

  it('terminates the program and its children if lock run itself gets SIGKILL', async () => {
    const script = 'trap "" TERM; sleep 1000 & trap "echo terminated" TERM; echo running; wait; wait'
    const args = ['lock', 'run', 'killed', '--ttl', '4s', '--http', broker.httpUrl, '--', 'sh', '-c', script]
    const child = new Child(process.execPath, [builtFile('bin/millrace.cjs'), ...args])
    await child.waitFor('stdout', /running/)
    // A forwarded signal shows that lock run has finished starting the program.
    child.process.kill('SIGINT')
    await child.waitFor('stdout', /terminated/)
    // The output ends only when every process that inherited it has exited.
    expect((await child.kill('SIGKILL')).stdout).toBe('running\nterminated\nterminated\n')
  })

  it('terminates the program and its children when the lock is lost', async () => {
    const { io, environment, exitCode } = startLockRun('lost', 'sleep 1000 & wait')
    await release('lost', await waitForToken('lost'))
    let hasExited = false
    void exitCode.then(() => {
      hasExited = true
    })
    await until(() => hasExited, { environment, stepMs: 100 })
    expect(await exitCode).toBe(1)
    expect(io.notes).toEqual([
      'error: lost lock lost, so sh was terminated; another client may now hold the lock',
    ])
  })

  it('forwards an interrupt to the program, or stops waiting for the lock', async () => {
    const first = startLockRun('busy', 'trap "exit 5" TERM; while :; do sleep 0.01; done')
    const token = await waitForToken('busy')
    const second = startLockRun('busy', 'exit 0')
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

  it('reports a program that does not exist', async () => {
    const io = new FakeIo()
    const args = ['lock', 'run', 'a', '--http', broker.httpUrl, '--']
    expect(await runCli([...args, 'no-such-program'], io)).toBe(1)
    expect(await runCli([...args, 'echo hi'], io)).toBe(1)
    expect(io.notes).toEqual([
      'error: cannot run no-such-program: the program, or the interpreter in its #! line, was not found',
      "error: cannot run echo hi: program not found; to run a shell command, use -- sh -c 'echo hi'",
    ])
  })
})
