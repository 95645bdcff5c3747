import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { startBroker } from '../../support/brokers/broker-process.ts'
import { startDemo } from '../../support/brokers/demo-process.ts'
import { runCli } from '../../support/clients/run-cli.ts'
import { run, runUnchecked } from '../../support/runtime/child-process.ts'
import { builtFile, packageRoot } from '../../support/runtime/package-root.ts'
import { testDirectory } from '../../support/runtime/test-directory.ts'

const LAUNCHER = join(packageRoot, 'millrace')
const CODECS = ['none', 'gzip', 'snappy', 'lz4', 'zstd']
const EMBEDDED = `
  const { Broker } = await import(${JSON.stringify(builtFile('bundle/index.js'))})
  for (const dataDirectory of ['memory', 'temporary'])
    await (await Broker.start({ dataDirectory, topics: ['orders'] })).close()
  console.log(process.platform)`

/** Makes the child processes of each test imitate a platform, unless it is the real one. */
function usePlatform(platform: NodeJS.Platform): void {
  if (platform === process.platform) return
  beforeEach(() => {
    vi.stubEnv('MILLRACE_TEST_PLATFORM', platform)
    vi.stubEnv('NODE_OPTIONS', `--import "${builtFile('test/process/platforms/imitate-platform.js')}"`)
  })
  afterEach(() => void vi.unstubAllEnvs())
}

async function start(dataDirectory: string) {
  const settings = { 'http.listener': '127.0.0.1:0' }
  const broker = await startBroker({ dataDirectory, settings, openFilesMax: 256 })
  onTestFinished(broker.kill)
  const cli = async (line: string, input = '') => {
    const { exitCode, lines, notes } = await runCli(broker.port, line, { input: [input] })
    if (exitCode !== 0) throw new Error(notes.join('\n'))
    return lines
  }
  return { broker, cli, http: `127.0.0.1:${broker.httpPort}` }
}

describe('on macOS', () => {
  usePlatform('darwin')

  it('a broker logs no warning, locks its directory, and keeps records and jobs after SIGKILL', async () => {
    const directory = testDirectory()
    const { broker, cli, http } = await start(directory)
    const values = CODECS.map((codec) => codec.repeat(20_000))
    await cli('topic create orders')
    for (const [index, codec] of CODECS.entries())
      await cli(`produce orders --compression ${codec}`, values[index])
    await cli(`queue set emails --http ${http}`)
    const [id] = await cli(`job enqueue emails {"to":"ann"} --http ${http}`)
    await expect(start(directory)).rejects.toThrow(`in use by process ${broker.pid}`)
    expect(broker.log).not.toMatch(/"level":"(warn|error)"|Warning/)
    await broker.kill()

    const restarted = await start(directory)
    expect(await restarted.cli('consume orders --exit-at-end')).toEqual(values)
    expect((await restarted.cli(`job list emails --http ${restarted.http}`)).join()).toContain(id)
    const metrics = await (await fetch(`http://${restarted.http}/metrics`)).text()
    expect(metrics).toMatch(/^process_max_fds 256$/m)
    expect(metrics).toMatch(/^process_open_fds \d+$/m)
    expect(await restarted.broker.stop()).toBe(0)
  })

  it('topics whose names differ in case never share files', async () => {
    const directory = testDirectory()
    const { broker, cli } = await start(directory)
    await cli('topic create Orders')
    await cli('produce Orders', 'upper')
    if (existsSync(join(directory, 'orders-0'))) {
      await expect(cli('topic create orders')).rejects.toThrow('case-insensitive')
      await cli('topic delete Orders')
    }
    await cli('topic create orders')
    await cli('produce orders', 'lower')
    await broker.kill()
    expect(await (await start(directory)).cli('consume orders --exit-at-end')).toEqual(['lower'])
  })

  it('doctor passes', async () => {
    const addresses = ['--listen', '127.0.0.1:0', '--set', 'http.listener=none']
    const { stdout } = await run(LAUNCHER, ['doctor', '--data', testDirectory(), ...addresses])
    expect(stdout).toMatch(/^ok +addons/m)
    expect(stdout).toMatch(/^ok +memory .* installed$/m)
  })

  it('the demo starts and stops', async () => {
    const { child } = await startDemo(1)
    expect(await child.kill('SIGINT')).toMatchObject({
      code: 0,
      stderr: expect.not.stringMatching(/warn|error/i),
    })
  })

  it('the embedded broker runs in memory and on disk', async () => {
    const outcome = await run(process.execPath, ['--input-type=module', '-e', EMBEDDED])
    expect(outcome).toMatchObject({ stdout: 'darwin\n', stderr: '' })
  })
})

describe('on Windows', () => {
  usePlatform('win32')
  const { scripts } = JSON.parse(readFileSync(join(packageRoot, 'package.json'), 'utf8'))

  it.each([
    ['npm ci', 'sh', ['-c', scripts.preprepare]],
    ['the CLI', LAUNCHER, ['start', '--help']],
    ['the embedded broker', process.execPath, ['--input-type=module', '-e', EMBEDDED]],
  ])('%s fails and names the alternatives', async (_name, command, args) => {
    const stderr = expect.stringContaining('use WSL 2 or the container image')
    expect(await runUnchecked(command, args)).toMatchObject({ code: 1, stderr })
  })
})
