import { mkdirSync, readdirSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { FakeIo } from '../../../test/support/fakes/fake-cli-io.ts'
import { loadPackagesExcept } from '../../../test/support/fakes/missing-packages.ts'
import { readFiles } from '../../../test/support/fixtures/read-files.ts'
import { appendFlushed, openAsLeader, openDirectory } from '../../../test/support/fixtures/storage.ts'
import { testDirectory } from '../../../test/support/runtime/test-directory.ts'
import { ManualEnvironment, systemEnvironment } from '../../base/environment.ts'
import { misparsesEscapedKeys } from '../../base/json-text.ts'
import { MemoryFileSystem } from '../../storage/files/memory-file-system.ts'
import { nodeFileSystem } from '../../storage/files/node-file-system.ts'
import { listWalFiles } from '../../storage/wal/wal-replay.ts'
import { runCli } from '../program.ts'
import { checkDiskLimits } from './disk-limits.ts'
import {
  checkAddons,
  checkClock,
  checkNodeVersion,
  checkOpenFiles,
  diagnoseFsyncLatency,
} from './host-checks.ts'

const folder = testDirectory()

interface CheckResult {
  readonly check: string
  readonly status: string
  readonly message: string
}

async function doctor(
  data: string,
  listen = '127.0.0.1:0',
  ...extraArgs: readonly string[]
): Promise<{ exitCode: number; results: CheckResult[] }> {
  const io = new FakeIo(systemEnvironment)
  const exitCode = await runCli(['doctor', '--json', '--data', data, '--listen', listen, ...extraArgs], io)
  return {
    exitCode,
    results: io.outText
      .split('\n')
      .slice(0, -1)
      .map((line) => JSON.parse(line) as CheckResult),
  }
}

const statusOf = (results: readonly CheckResult[], check: string): string | undefined =>
  results.find((diagnosis) => diagnosis.check.startsWith(check))?.status

describe('doctor', () => {
  it('checks a data directory that does not exist yet without leaving files behind', async () => {
    const { results } = await doctor(join(folder, 'a', 'b'))
    expect(statusOf(results, 'data directory')).toBe('ok')
    expect(statusOf(results, 'node')).toBe(misparsesEscapedKeys() ? 'warn' : 'ok')
    expect(statusOf(results, 'port')).toBe('ok')
    expect(results.map(({ check }) => check)).toEqual(
      expect.arrayContaining(['disk', 'fsync', 'clock', 'memory']),
    )
    expect(readdirSync(folder)).toEqual([])
  })

  it('fails if a port is in use, unless the broker of the data directory is running', async () => {
    const server = createServer()
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
    onTestFinished(() => void server.close())
    const address = `127.0.0.1:${(server.address() as { port: number }).port}`
    const data = join(folder, 'used')
    mkdirSync(data)
    const { exitCode, results } = await doctor(data, address, '--http', address)
    expect(exitCode).toBe(1)
    expect(results.filter(({ status }) => status === 'fail').map(({ message }) => message)).toEqual([
      expect.stringContaining('already in use: stop the process that uses this port'),
      expect.stringContaining('choose another port with --http'),
    ])

    const lock = await nodeFileSystem.lock(join(data, '.lock'), 'process 1')
    const running = await doctor(data, address, '--http', address).finally(() => lock.release())
    expect(running.exitCode).toBe(0)
    expect(running.results.find(({ check }) => check === 'running broker')?.message).toContain(
      'in use by process 1',
    )
    expect(statusOf(running.results, 'journal')).toBeUndefined()
  })

  it('makes the production checks only for a broker that accepts remote clients', async () => {
    expect(statusOf((await doctor(folder)).results, 'production')).toBeUndefined()
    expect(statusOf((await doctor(folder, '0.0.0.0:0')).results, 'production')).toBeDefined()
    const onlyHttp = await doctor(folder, '127.0.0.1:0', '--http', '0.0.0.0:0')
    expect(statusOf(onlyHttp.results, 'production')).toBeDefined()
  })

  it('fails if the data path is not a directory or the Raft journal is corrupt', async () => {
    const file = join(folder, 'file')
    writeFileSync(file, '')
    expect(statusOf((await doctor(file)).results, 'data directory')).toBe('fail')
    const data = join(folder, 'damaged')
    mkdirSync(data)
    writeFileSync(join(data, 'raft.snapshot'), 'nonsense')
    const { exitCode, results } = await doctor(data)
    expect(exitCode).toBe(1)
    expect(results.find(({ check }) => check === 'journal')).toMatchObject({
      status: 'fail',
      message: expect.stringContaining(`millrace log check ${data}`),
    })
  })

  it.each([
    ['nothing', 'ok', 'the next start will recover them'],
    ['wal.', 'fail', 'the broker cannot start: '],
    ['t-0', 'warn', '1 damaged partition'],
  ])('predicts the start of a crashed broker that has lost %s', async (lost, status, message) => {
    const first = new MemoryFileSystem()
    const walLimits = { writeRateMin: 0, fileBytes: 65_536 }
    const log = await openAsLeader(await openDirectory(first, { walLimits }))
    for (let count = 0; count < 3; count++) await appendFlushed(log)
    const disk = first.crash()
    expect(await listWalFiles(disk, '/data')).toHaveLength(1)
    const data = testDirectory()
    for (const [path, hash] of await readFiles(disk, '/data')) {
      if (path.startsWith(`/data/${lost}`)) continue
      if (hash === '') mkdirSync(path.replace('/data', data))
      else writeFileSync(path.replace('/data', data), disk.peek(path))
    }
    const before = await readFiles(nodeFileSystem, data)
    const { results } = await doctor(data)
    expect(results).toContainEqual({ check: 'journal', status, message: expect.stringContaining(message) })
    expect(await readFiles(nodeFileSystem, data)).toEqual(before)
  })

  it('prints one line per check', async () => {
    const io = new FakeIo(systemEnvironment)
    await runCli(['doctor', '--data', join(folder, 'c'), '--listen', '127.0.0.1:0'], io)
    expect(io.outText).toMatch(/^(?:ok {4}|warn {2})node {18}Node \d+.*\nok {4}addons {16}all/)
  })
})

describe('individual doctor checks', () => {
  it.each([
    [checkNodeVersion('20.18.1', false), 'fail'],
    [checkNodeVersion('20.19.0', false), 'ok'],
    [checkNodeVersion('26.15.1', false), 'ok'],
    [checkNodeVersion('26.10.0', true), 'warn'],
    [checkOpenFiles(256), 'fail'],
    [checkOpenFiles(4096), 'warn'],
    [checkOpenFiles(65_536), 'ok'],
    [checkOpenFiles(Number.POSITIVE_INFINITY), 'ok'],
    [checkClock(0, null), 'fail'],
    [checkClock(1_800_000_000_000, 1_800_000_060_000), 'fail'],
    [checkClock(1_800_000_000_000, 1_800_000_000_900), 'ok'],
    [diagnoseFsyncLatency([0.001, 0.002, 0.003]), 'warn'],
    [diagnoseFsyncLatency([1, 2, 30]), 'ok'],
    [diagnoseFsyncLatency([30, 40, 50]), 'warn'],
  ])('%j', (diagnosis, expected) => {
    expect(diagnosis.status).toBe(expected)
  })

  it('reports a missing native package only if its fallback is missing too', () => {
    const checkWithout = (...missing: string[]) => checkAddons(loadPackagesExcept(...missing))
    expect(checkWithout('fs-ext', 'lz4')).toMatchObject([{ status: 'ok' }])
    expect(checkWithout('fs-ext', 'koffi')).toContainEqual({
      check: 'addons',
      status: 'fail',
      message: expect.stringMatching(/^the broker cannot start: .*neither fs-ext nor koffi loads.*npm ci/),
    })
  })
})

it('stops measuring the disk after Ctrl-C, deletes its files and prints no result', async () => {
  const data = testDirectory()
  const io = new FakeIo(new ManualEnvironment())
  const makeDirectory = vi.spyOn(nodeFileSystem, 'makeDirectory').mockImplementation(async (path) => {
    mkdirSync(path)
    io.interrupt()
  })
  onTestFinished(() => makeDirectory.mockRestore())
  expect(await runCli(['doctor', '--data', data, '--listen', '127.0.0.1:0', '--disk-limits'], io)).toBe(1)
  expect(makeDirectory).toHaveBeenCalledOnce()
  expect(io.outText).toBe('')
  expect(readdirSync(data)).toEqual([])
})

it('does not measure the disk if the data directory is unusable', async () => {
  const { results } = await doctor('/dev/null', undefined, '--disk-limits')
  expect(statusOf(results, 'data directory')).toBe('fail')
  expect(statusOf(results, 'disk limits')).toBeUndefined()
})

it('measures the limits of a disk, and warns if it has few IOPS', async () => {
  const environment = new ManualEnvironment()
  const disk = new MemoryFileSystem()
  disk.delay = async ({ kind }) => environment.advance(kind === 'sync' ? 100 : 0)
  expect(await checkDiskLimits('/', disk, environment, new AbortController().signal)).toMatchObject({
    status: 'warn',
    message: expect.stringMatching(
      /^10 synced writes\/s and 10 MB\/s: plan for up to 2 MB\/s of small batches or 5 MB/,
    ),
  })
  expect(await disk.list('/')).toEqual([])
})
