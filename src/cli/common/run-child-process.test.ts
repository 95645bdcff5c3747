import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, expect, it, vi } from 'vitest'
import { FakeIo } from '../../../test/support/fakes/fake-cli-io.ts'
import { testDirectory } from '../../../test/support/runtime/test-directory.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { runChildProcess } from './run-child-process.ts'

const folder = testDirectory()
const options = { variables: {}, input: '', stopped: new AbortController().signal, graceMs: 1_000 }

afterEach(() => vi.restoreAllMocks())

it('does not start the program if the lock is already lost', async () => {
  const path = join(folder, 'started')
  const code = await runChildProcess(new FakeIo(), {
    ...options,
    command: `: > '${path}'`,
    lost: AbortSignal.abort(),
  })
  expect(existsSync(path)).toBe(false)
  expect(code).toBe(143)
})

it('sends no signal after the program has exited, because its process ID can be reused', async () => {
  const environment = new ManualEnvironment()
  const lost = new AbortController()
  const exited = runChildProcess(new FakeIo(environment), {
    ...options,
    command: 'sleep 1000',
    lost: lost.signal,
  })
  lost.abort()
  expect(await exited).toBe(143)
  const kill = vi.spyOn(process, 'kill').mockReturnValue(true)
  environment.advance(options.graceMs)
  expect(kill).not.toHaveBeenCalled()
})
