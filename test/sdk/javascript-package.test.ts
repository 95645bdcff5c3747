import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { build, type Format } from 'esbuild'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { jobService } from '../../src/extensions/jobs/service.ts'
import { lockService } from '../../src/extensions/locks/service.ts'
import { rateLimiterService } from '../../src/extensions/rate-limiter/service.ts'
import { MemoryBroker } from '../support/brokers/memory-broker.ts'
import { run } from '../support/runtime/child-process.ts'
import { packageRoot } from '../support/runtime/package-root.ts'
import { testDirectory } from '../support/runtime/test-directory.ts'

/** The SDK and its dependencies. The install is offline, so it fails if the SDK needs any other package. */
const PACKAGES = ['sdk/javascript', 'node_modules/openapi-fetch', 'node_modules/openapi-typescript-helpers']

const directory = testDirectory()
const read = (path: string) => readFileSync(join(directory, path), 'utf8')
const runTool = (name: string, ...args: string[]) =>
  run(join(packageRoot, 'node_modules/.bin', name), args, { directory })
let tarball: string
let broker: MemoryBroker

beforeAll(async () => {
  const npm = (...args: string[]) =>
    run('npm', [...args, '--offline', '--cache=cache', '--ignore-scripts'], { directory })
  writeFileSync(join(directory, 'package.json'), '{}')
  const { stdout } = await npm('pack', ...PACKAGES.map((path) => join(packageRoot, path)))
  const tarballs = stdout.trim().split('\n')
  tarball = tarballs[0]!
  await npm('install', '--no-audit', ...tarballs)
  broker = await MemoryBroker.withServices(
    lockService.clone(),
    rateLimiterService.clone(),
    jobService.clone(),
  )
})
afterAll(() => broker?.stop())

async function outputOf(program: string): Promise<string> {
  writeFileSync(join(directory, 'app.mjs'), program)
  const args = ['--no-addons', '--no-experimental-require-module', 'app.mjs']
  const environment = { MILLRACE_URL: `http://127.0.0.1:1,${broker.httpUrl}` }
  return (await run(process.execPath, args, { directory, environment })).stdout
}

/** Returns the code block of a guide that contains `text`. */
function guideCode(language: 'js' | 'ts', text: string, guide = 'sdk-javascript'): string {
  const blocks = readFileSync(join(packageRoot, `docs/guides/${guide}.md`), 'utf8').split('```')
  return blocks.find((block) => block.startsWith(`${language}\n`) && block.includes(text))!.slice(2)
}

it('installs three packages in under 2 MB, without install scripts, native code or broker code', () => {
  expect(read('package-lock.json').match(/"node_modules\//g)).toHaveLength(3)
  expect(read('package-lock.json')).not.toContain('hasInstallScript')
  const modules = join(directory, 'node_modules')
  const paths = readdirSync(modules, { recursive: true, encoding: 'utf8' })
  expect(paths).toContain('millrace-client/LICENSE')
  expect(paths.filter((path) => /\.(?:node|gyp)$/.test(path))).toEqual([])
  expect(paths.reduce((bytes, path) => bytes + statSync(join(modules, path)).size, 0)).toBeLessThan(2_000_000)
  // esbuild names each bundled module in a comment.
  const sources = read('node_modules/millrace-client/dist/node-client.cjs').match(/(?<=^\/\/ )\w+\/[\w-]+/gm)
  expect(new Set(sources)).toEqual(
    new Set(['dist/sdk', 'node_modules/openapi-fetch', 'node_modules/undici', 'node_modules/ws']),
  )
})

it('has the same classes for import and require, and lets the process exit', async () => {
  const program = `import { createRequire } from 'node:module'
    import { LockTimeoutError } from 'millrace-client'
    const { Millrace } = createRequire(import.meta.url)('millrace-client')
    const { locks } = new Millrace()
    await locks.withLock('report', () => locks.acquire('report', { waitMs: 0 }))
      .catch((error) => console.log(error instanceof LockTimeoutError))`
  expect(await outputOf(program)).toBe('true\n')
})

it('recognizes the errors of a second, minified copy', async () => {
  const contents = "export * from './node_modules/millrace-client/dist/node-client.cjs'"
  const stdin = { contents, resolveDir: directory }
  await build({ stdin, bundle: true, minify: true, platform: 'node', outfile: join(directory, 'copy.cjs') })
  const program = `import assert from 'node:assert'
    import * as sdk from 'millrace-client'
    import copy from './copy.cjs'
    const names = Object.keys(sdk).filter((name) => name.endsWith('Error'))
    const create = (Class) => new Class(Class === copy.SnoozeError || Class === sdk.SnoozeError ? 1 : {})
    for (const name of names)
      for (const other of names)
        assert.equal(create(copy[name]) instanceof sdk[other], sdk[other].prototype.isPrototypeOf(create(sdk[name])))
    for (const name of names) assert.deepEqual([sdk[name].name, copy[name].name], [name, name])
    class CardStolen extends copy.NonRetryableError {}
    for (const value of [new copy.NonRetryableError(), null, 'text']) assert(!(value instanceof CardStolen))

    const { queues, jobs } = new sdk.Millrace()
    await queues.set('copies', { retry: { delayMs: 0 } })
    const errors = [new copy.SnoozeError(0), new copy.NonRetryableError(), new CardStolen()]
    const worker = jobs.worker('copies', () => Promise.reject(errors.shift()), { onOutcome() {} })
    for (const payload of [1, 2]) {
      const { attempt, errorType } = await jobs.waitFor('copies', (await jobs.enqueue('copies', payload)).id)
      console.log(attempt, errorType)
    }
    await worker.stop()
    const ownerIn = ({ Millrace }, { locks } = new Millrace()) => locks.withLock('copies', () => locks.get('copies'))
    console.log((await ownerIn(sdk)).holders[0].owner === (await ownerIn(copy)).holders[0].owner)`
  expect(await outputOf(program)).toBe('1 NonRetryableError\n1 CardStolen\ntrue\n')
})

it.each([
  [['browser'], 'node-client.js'],
  [['browser', 'module'], 'client.js'],
  [['browser', 'worker'], 'client.js'],
  [['browser', 'edge-light'], 'client.js'],
])('resolves the conditions %j to %s', async (conditions, file) => {
  const args = [...conditions.flatMap((name) => ['-C', name]), '--input-type=module', '-e']
  const { stdout } = await run(
    process.execPath,
    [...args, "console.log(import.meta.resolve('millrace-client'))"],
    { directory },
  )
  expect(stdout).toContain(`/dist/${file}`)
})

it('runs with the globals that jsdom removes or replaces', async () => {
  const program = `const { setTimeout: start } = globalThis
    for (const name of ['setImmediate', 'clearImmediate', 'TextDecoder', 'TextEncoder']) delete globalThis[name]
    globalThis.setTimeout = (...args) => Number(start(...args))
    const { Millrace } = await import('millrace-client')
    const { queues, jobs } = new Millrace()
    await queues.set('jsdom')
    console.log((await jobs.enqueue('jsdom', 1)).duplicate)`
  expect(await outputOf(program)).toBe('false\n')
})

it.each([
  ['millrace-client', 'cjs', 'all.cjs'],
  ['millrace-client', 'esm', 'all.mjs'],
  ['millrace/client', 'esm', 'embedded.mjs'],
])('runs %s in a %s bundle of an application that does not use OpenTelemetry', async (name, format, file) => {
  const contents = `import { Millrace } from '${name}'
    new Millrace().locks.withLock('bundled', () => console.log('locked'))`
  const { warnings } = await build({
    stdin: { contents, resolveDir: name === 'millrace-client' ? directory : packageRoot },
    bundle: true,
    platform: 'node',
    format: format as Format,
    outfile: join(directory, file),
  })
  expect(warnings).toEqual([])
  expect(await outputOf(`import './${file}'`)).toBe('locked\n')
})

it.each(['createTestJob', 'FakeMillrace'])(
  'passes the test with %s in docs/guides/testing.md',
  async (text) => {
    expect(await outputOf(guideCode('js', text, 'testing'))).toMatch(/pass 1\n/)
  },
)

it.each([
  ['dependsOn', 'job-flow-control', '25\n'],
  ['welcome', 'job-workers', 'Hello, Ann\n'],
  ['debounce', 'job-flow-control', 'second\n'],
  ['deleteMany', 'job-monitoring', '1\n'],
  ['invoices', 'migrate-from-bullmq', 'sent invoice 17\n'],
])('runs the example with %s in docs/guides/%s.md', async (text, guide, output) => {
  expect(await outputOf(guideCode('js', text, guide))).toBe(output)
})

it('has a single file that a browser can load directly', () => {
  const bundle = read('node_modules/millrace-client/dist/client.js')
  expect(bundle).not.toMatch(/^import |\bfrom ["']|\bimport\(|require\(/m)
  expect(bundle).toContain('Copyright (c) 2023 Drew Powers')
})

it.each(['publint --strict', 'attw --no-definitely-typed'])('passes %s', async (command) => {
  const [name, flag] = command.split(' ')
  await runTool(name!, tarball, flag!)
})

it('has complete types for ES modules and CommonJS', async () => {
  const program = `${guideCode('ts', 'new Millrace<')}
    import { createClient, expressRateLimit, FakeMillrace, type Http, type Job, type JobHook, type RunningJob } from 'millrace-client'
    import { MillraceModule } from 'millrace-client/nestjs'
    new FakeMillrace<Queues>() satisfies typeof millrace
    millrace.jobs.get('mail', '1').then((job: Job) => job.enqueuedAt satisfies Http.Job['enqueued_at'])
    // @ts-expect-error: the payload has the wrong type
    millrace.outbox(async () => {}).jobs.enqueue('mail', { to: 1 })
    expressRateLimit(millrace, { limit: 'login' })
    millrace.jobs.waitFor('mail', '1').then(({ result }) => result satisfies string | null)
    // @ts-expect-error: the queue is not declared
    millrace.jobs.worker('male', () => {})
    // @ts-expect-error: the payload has the wrong type
    millrace.jobs.enqueue('mail', { to: 1 })
    // @ts-expect-error: the result has the wrong type
    millrace.jobs.worker('mail', async () => 1)
    new Millrace().jobs.worker<string>('any', ({ payload }) => payload.length)
    millrace.jobs.worker('mail', () => 'id', { onOutcome: ({ payload }) => payload.to satisfies string })
    new Millrace().jobs.enqueue('any', 1)
    type Json = string | null | Json[] | { [name: string]: Json }
    interface Order { at: Date; lines: { at?: Date }[]; span: [Date, 1]; tags: Set<string>; json: Json; total(): number }
    const shop = new Millrace<{ orders: { payload: Order; result: Date } }>()
    const logJob: JobHook = (_, run) => run()
    shop.jobs.worker('orders', ({ payload }) => {
      payload satisfies { at: string; lines: { at?: string }[]; span: [string, 1]; json: Json }
      // @ts-expect-error: JSON has no methods
      payload.total()
      // @ts-expect-error: a Set never arrives
      payload.tags.size
      return new Date()
    }, { around: logJob, onOutcome: ({ payload }) => payload.at satisfies string })
    shop.jobs.waitFor('orders', '1').then(({ payload, result }) => [payload.at, result] satisfies (string | null)[])
    // @ts-expect-error: a Date becomes a string
    new Millrace().jobs.worker('any', (job: RunningJob<Order>) => job.payload.at.getTime())
    type Sum = number | ['+', Sum, Sum]
    type Either = { at: Date; sum?: never } | { at?: never; sum: Sum }
    const read = ({ payload: { at, sum } }: RunningJob<Either>) => [at, sum] satisfies [string?, Sum?]
    shop.jobs.deleteMany('orders', { state: 'failed', until: new Date() })
    MillraceModule.forRoot({ queues: { orders: { retentionJobs: 0 } } })
    new Millrace().limits.check('login').then(({ allowed }) => allowed satisfies boolean)
    // @ts-expect-error: name is required
    createClient().GET('/v1/limits/{name}')`
  const files = ['app.mts', 'app.cts']
  for (const file of files) writeFileSync(join(directory, file), program)
  await runTool(
    'tsc',
    '--noEmit',
    '--strict',
    '--skipDefaultLibCheck',
    '--module',
    'node16',
    '--target',
    'esnext',
    ...files,
  )
})

it('runs the program in docs/guides/http-api.md, which prints the output shown', async () => {
  const page = readFileSync(join(packageRoot, 'docs/guides/http-api.md'), 'utf8')
  const [, code, output] = /^```js file=\S+\n(.*?)^```\n\nThe example prints (.*?)\.\s/ms.exec(page)!
  const lines = [...output!.matchAll(/`(.*?)`/g)].map(([, line]) => `${line}\n`)
  expect(await outputOf(code!.replace('http://127.0.0.1:9644', broker.httpUrl))).toBe(lines.join(''))
})
