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
  expect(new Set(sources)).toEqual(new Set(['dist/sdk', 'node_modules/openapi-fetch', 'node_modules/undici']))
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
    import { createClient, expressRateLimit, FakeMillrace, type Http, type Job } from 'millrace-client'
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
