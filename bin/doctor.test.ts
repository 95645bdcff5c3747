import { mkdirSync, readdirSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { systemEnvironment } from '../src/base/environment.ts'
import { misparsesEscapedKeys } from '../src/base/json-text.ts'
import { nodeFileSystem } from '../src/storage/files/node-file-system.ts'
import { FakeIo } from '../test/support/fake-io.ts'
import { loadPackagesExcept } from '../test/support/missing-packages.ts'
import { testDirectory } from '../test/support/test-directory.ts'
import { checkAddons, checkClock, checkNode, checkOpenFiles, syncDiagnosis } from './doctor-checks.ts'
import { run } from './program.ts'

const folder = testDirectory()

interface CheckResult {
  readonly check: string
  readonly status: string
  readonly message: string
}

async function doctor(
  data: string,
  listen = '127.0.0.1:0',
  ...more: readonly string[]
): Promise<{ exitCode: number; found: CheckResult[] }> {
  const io = new FakeIo(systemEnvironment)
  const exitCode = await run(['doctor', '--json', '--data', data, '--listen', listen, ...more], io)
  return {
    exitCode,
    found: io.outText
      .split('\n')
      .slice(0, -1)
      .map((line) => JSON.parse(line) as CheckResult),
  }
}

const verdictOf = (found: readonly CheckResult[], check: string): string | undefined =>
  found.find((diagnosis) => diagnosis.check.startsWith(check))?.status

describe('doctor', () => {
  it('looks at a directory that is still to be made, and leaves nothing behind', async () => {
    const { found } = await doctor(join(folder, 'a', 'b'))
    expect(verdictOf(found, 'data directory')).toBe('ok')
    expect(verdictOf(found, 'node')).toBe(misparsesEscapedKeys() ? 'warn' : 'ok')
    expect(verdictOf(found, 'port')).toBe('ok')
    expect(found.map(({ check }) => check)).toEqual(
      expect.arrayContaining(['disk', 'fsync', 'clock', 'memory']),
    )
    expect(readdirSync(folder)).toEqual([])
  })

  it('bites at a port and a directory that are in use', async () => {
    const server = createServer()
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
    const { port } = server.address() as { port: number }
    const data = join(folder, 'used')
    mkdirSync(data)
    const lock = await nodeFileSystem.lock(join(data, '.lock'), 'process 1')
    const { exitCode, found } = await doctor(data, `127.0.0.1:${port}`, '--http', `127.0.0.1:${port}`)
    lock.release()
    server.close()
    expect(exitCode).toBe(1)
    expect(found.filter(({ status }) => status === 'fail').map(({ message }) => message)).toEqual([
      expect.stringContaining('already in use: stop the process that uses this port'),
      expect.stringContaining('choose another port with --http'),
      expect.stringContaining('in use by process 1'),
    ])
  })

  it('bites at what is no directory, and at a journal that cannot be believed', async () => {
    const file = join(folder, 'file')
    writeFileSync(file, '')
    expect(verdictOf((await doctor(file)).found, 'data directory')).toBe('fail')
    const data = join(folder, 'damaged')
    mkdirSync(data)
    writeFileSync(join(data, 'raft.snapshot'), 'nonsense')
    const { exitCode, found } = await doctor(data)
    expect(exitCode).toBe(1)
    expect(found.find(({ check }) => check === 'journal')).toMatchObject({
      status: 'fail',
      message: expect.stringContaining(`millrace log check ${data}`),
    })
  })

  it('shows a line for each thing', async () => {
    const io = new FakeIo(systemEnvironment)
    await run(['doctor', '--data', join(folder, 'c'), '--listen', '127.0.0.1:0'], io)
    expect(io.outText).toMatch(/^(?:ok {4}|warn {2})node {18}Node \d+.*\nok {4}addons {16}all/)
  })
})

describe('what would bite', () => {
  it.each([
    [checkNode('20.18.1', false), 'bites'],
    [checkNode('20.19.0', false), 'ok'],
    [checkNode('26.15.1', false), 'ok'],
    [checkNode('26.10.0', true), 'advice'],
    [checkOpenFiles('Max open files            256                  256                  files'), 'bites'],
    [checkOpenFiles('Max open files            4096                 4096                 files'), 'advice'],
    [checkOpenFiles('Max open files            unlimited            unlimited            files'), 'ok'],
    [checkOpenFiles(null), 'ok'],
    [checkClock(0, null), 'bites'],
    [checkClock(1_800_000_000_000, 1_800_000_060_000), 'bites'],
    [checkClock(1_800_000_000_000, 1_800_000_000_900), 'ok'],
    [syncDiagnosis([0.001, 0.002, 0.003]), 'advice'],
    [syncDiagnosis([1, 2, 30]), 'ok'],
    [syncDiagnosis([30, 40, 50]), 'advice'],
  ])('%j', (diagnosis, verdict) => {
    expect(diagnosis.verdict).toBe(verdict)
  })

  it('reports a missing native package only if its fallback is missing too', () => {
    const checkWithout = (...missing: string[]) => checkAddons(loadPackagesExcept(...missing))
    expect(checkWithout('fs-ext', 'lz4')).toMatchObject([{ verdict: 'ok' }])
    expect(checkWithout('fs-ext', 'koffi')).toContainEqual({
      check: 'addons',
      verdict: 'bites',
      what: expect.stringMatching(/^the broker cannot start: .*neither fs-ext nor koffi loads.*npm ci/),
    })
  })
})
