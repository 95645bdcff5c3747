import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { delimiter, join } from 'node:path'
import { startBroker } from '../test/support/brokers/broker-process.ts'
import { type RunOptions, run } from '../test/support/runtime/child-process.ts'
import { packageRoot } from '../test/support/runtime/package-root.ts'

/**
 * Smoke-tests the npm tarballs on each supported Node version. Installs them in an empty project, then checks
 * engine compatibility, produce and consume, the embedded broker, the HTTP client and the SDK. Needs a
 * registry and takes minutes.
 *
 *     npm run build && node dist/scripts/pack-check.js [20 22 24 26]
 */
const VERSIONS = ['20', '22', '24', '26']
/**
 * Timeout for npm installs and smoke-test commands. Allows time to compile native packages that have no
 * prebuilt binary.
 */
const INSTALL_MS = 900_000

const EMBEDDED_SCRIPT = `
import { Broker } from 'millrace'
const start = performance.now()
const broker = await Broker.start({ topics: ['orders'] })
const startMs = performance.now() - start
await broker.close()
console.log(Math.round(startMs))
`

const HTTP_CLIENT_SCRIPT = `
import { Broker } from 'millrace'
import { createClient } from 'millrace/client'
const broker = await Broker.start({ settings: { 'http.listener': '127.0.0.1:0' } })
const client = createClient(broker.httpUrl)
await client.PUT('/v1/limits/{name}', { params: { path: { name: 'one' } }, body: { limit: 1, window: '1d' } })
const { data } = await client.POST('/v1/limit-checks', { body: { name: 'one' } })
const asset = await fetch(broker.httpUrl + '/docs/swagger-ui.css')
if (!(await asset.text()).includes('.swagger-ui')) throw new Error('/docs cannot load Swagger UI')
await broker.close()
console.log(data.remaining)
`

const SDK_SCRIPT = `
import { Broker } from 'millrace'
import { Millrace } from 'millrace-client'
const broker = await Broker.start({ settings: { 'http.listener': '127.0.0.1:0' } })
const millrace = new Millrace(broker.httpUrl)
await millrace.queues.set('squares')
millrace.jobs.worker('squares', ({ payload }) => payload ** 2)
const { id } = await millrace.jobs.enqueue('squares', 7)
const { result } = await millrace.locks.withLock('reader', () => millrace.jobs.waitFor('squares', id))
await millrace.close()
await broker.close()
if (result !== 49) throw new Error('unexpected job result: ' + result)
`

const LUA_SCRIPT = `
import { once } from 'node:events'
import { connect } from 'node:net'
import { Broker } from 'millrace'
const broker = await Broker.start({ settings: { 'resp.listener': '127.0.0.1:0' } })
const socket = connect(Number(broker.redisAddress.split(':')[1]), '127.0.0.1')
socket.write('EVAL "return 6 * 7" 0\\r\\n')
const reply = String(await once(socket, 'data')).trim()
socket.destroy()
await broker.close()
if (reply !== ':42') throw new Error('unexpected script result: ' + reply)
`

const versions = process.argv.length > 2 ? process.argv.slice(2) : VERSIONS
const workDirectory = await mkdtemp(join(tmpdir(), 'millrace-pack-'))
let failures = 0
try {
  const tarballs = await pack(workDirectory)
  for (const version of versions) {
    try {
      console.log(
        `node ${version}: ${await check(version, tarballs, join(workDirectory, `node-${version}`))}`,
      )
    } catch (error) {
      failures++
      console.log(`node ${version}: FAILED: ${error instanceof Error ? error.message : String(error)}`)
    }
  }
} finally {
  await rm(workDirectory, { recursive: true, force: true })
}
process.exit(failures === 0 ? 0 : 1)

async function pack(target: string): Promise<string[]> {
  const args = ['pack', '.', './sdk/javascript', '--json', '--ignore-scripts', '--pack-destination', target]
  const { stdout } = await run('npm', args, { directory: packageRoot })
  return (JSON.parse(stdout) as { filename: string }[]).map(({ filename }) => join(target, filename))
}

async function check(version: string, tarballs: string[], directory: string): Promise<string> {
  const environment = await nodeEnvironment(version, join(directory, 'node'))
  const app = join(directory, 'app')
  await mkdir(app, { recursive: true })
  await writeFile(join(app, 'package.json'), '{ "name": "app", "private": true, "type": "module" }\n')
  const options: RunOptions = { directory: app, environment, timeoutMs: INSTALL_MS }
  const { stderr: warnings } = await run('npm', ['install', '--no-audit', '--no-fund', ...tarballs], options)
  if (warnings.includes('EBADENGINE'))
    throw new Error(`a dependency does not support this Node version:\n${warnings}`)
  const { stdout: nodeVersion } = await run('node', ['--version'], options)
  const served = await produceAndConsume(app, environment)
  await writeFile(join(app, 'embedded.js'), EMBEDDED_SCRIPT)
  const { stdout: startMs } = await run('node', ['embedded.js'], options)
  await writeFile(join(app, 'asked.js'), HTTP_CLIENT_SCRIPT)
  const { stdout: remaining } = await run('node', ['asked.js'], options)
  if (remaining.trim() !== '0') throw new Error(`unexpected HTTP client result: ${JSON.stringify(remaining)}`)
  await writeFile(join(app, 'sdk.js'), SDK_SCRIPT)
  await run('node', ['sdk.js'], options)
  await writeFile(join(app, 'lua.js'), LUA_SCRIPT)
  await run('node', ['lua.js'], options)
  await run('node', ['--no-addons', '--input-type=module', '--eval', "import 'millrace-client'"], options)
  return `${nodeVersion.trim()} ${served}; embedded broker up in ${startMs.trim()} ms`
}

/**
 * Installs a Node version. Returns an environment that puts it first in PATH and builds native packages with
 * its headers.
 */
async function nodeEnvironment(version: string, directory: string): Promise<Record<string, string>> {
  await mkdir(directory, { recursive: true })
  await writeFile(join(directory, 'package.json'), '{ "name": "node-of-check", "private": true }\n')
  const install = ['install', '--no-audit', '--no-fund', `node@${version}`]
  await run('npm', install, { directory, timeoutMs: INSTALL_MS })
  const home = join(directory, 'node_modules/node')
  return {
    PATH: [join(home, 'bin'), process.env['PATH']].join(delimiter),
    npm_config_nodedir: join(home, `node_modules/node-${process.platform}-${process.arch}`),
  }
}

async function produceAndConsume(app: string, environment: Record<string, string>): Promise<string> {
  const program = [join(app, 'node_modules/.bin/millrace')]
  let exitCode: number | null
  const broker = await startBroker({ program, dataDirectory: join(app, 'data'), environment })
  try {
    const bootstrapArgs = ['--bootstrap', broker.bootstrap]
    await run('npx', ['millrace', 'produce', 'greetings', ...bootstrapArgs], {
      directory: app,
      environment,
      input: 'hello\n',
    })
    const consume = ['millrace', 'consume', 'greetings', '--exit-at-end', ...bootstrapArgs]
    const { stdout } = await run('npx', consume, { directory: app, environment })
    if (stdout.trim() !== 'hello') throw new Error(`consumed ${JSON.stringify(stdout)}`)
  } finally {
    exitCode = await broker.stop()
  }
  if (exitCode !== 0) throw new Error(`the broker exited with code ${exitCode}`)
  return 'start, produce and consume work'
}
