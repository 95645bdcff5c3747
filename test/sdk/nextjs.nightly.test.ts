import { cpSync, readFileSync, writeFileSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { findPostgres } from '../support/clients/external-clients.ts'
import { createOutbox } from '../support/fixtures/outbox-fixture.ts'
import { Child, run } from '../support/runtime/child-process.ts'
import { freePorts } from '../support/runtime/free-ports.ts'
import { packageRoot } from '../support/runtime/package-root.ts'
import { Postgres } from '../support/runtime/postgres.ts'
import { testDirectory } from '../support/runtime/test-directory.ts'
import { startHttpBroker } from './brokers.ts'
import { FaultProxy } from './fault-proxy.ts'
import { buildPackedExample } from './packed-example.ts'
import { DEAD_URLS, eventually, LEASE_MS } from './scenarios/scenario.ts'

const GUIDE = readFileSync(join(packageRoot, 'docs/guides/nextjs.md'), 'utf8')
const GUIDE_FILES: Record<string, string> = Object.fromEntries(
  [...GUIDE.matchAll(/^```ts file=(\S+)\n(.*?)^```/gms)].map(([, path, code]) => [path, code]),
)

const route = (body: string) => `import * as sdk from 'millrace-client'
  import { millrace } from '@/lib/millrace'
  export async function POST() { ${body} }`

/** The files that call the guide's code, and the routes that check its claims. */
const TEST_FILES = {
  'app/layout.tsx': `export default ({ children }: React.PropsWithChildren) => <html><body>{children}</body></html>`,
  'app/page.tsx': `import { signUp } from './actions'
    export default () => <form action={signUp} />`,
  'lib/database.ts': `import { drizzle } from 'drizzle-orm/node-postgres'
    import { pgTable, text } from 'drizzle-orm/pg-core'
    export const db = drizzle({ connection: { connectionString: process.env.DATABASE_URL } })
    export const users = pgTable('users', { name: text() })`,
  'app/users/route.ts': `import { createUser } from '@/lib/users'
    ${route("await createUser('Dora'); return new Response()")}`,
  'proxy.ts': `import { withRateLimit } from 'millrace-client'
    import { NextResponse } from 'next/server'
    import { millrace } from '@/lib/millrace'
    export const proxy = withRateLimit(millrace, { limit: 'signups', key: () => 'all' }, () => NextResponse.next())
    export const config = { matcher: '/proxied' }`,
  'app/proxied/route.ts': route("return new Response('passed')"),
  'app/cron/route.ts': route("console.log('called by the broker'); return new Response()"),
  'app/slow/route.ts': route("console.log('responding'); return await new Promise<Response>(() => {})"),
  'app/missing/route.ts': route(`const error = await millrace.queues.get('missing').catch((error) => error)
    return Response.json(error instanceof sdk.QueueNotFoundError)`),
  'app/fail/route.ts': route(`const { id } = await millrace.jobs.enqueue('other' as never, null as never)
    millrace.jobs.worker('other' as never, () => { throw new sdk.NonRetryableError('no address') })
    return Response.json(id)`),
  'app/hold/route.ts': route(`await millrace.jobs.enqueue('other' as never, null as never)
    await millrace.locks.acquire('report', { ttlMs: ${LEASE_MS} })
    await new Promise((started) =>
      millrace.jobs.worker('other' as never, () => new Promise<never>(() => started(null)), { leaseMs: ${LEASE_MS} }))
    return new Response()`),
}

const NEXT = 'node_modules/next/dist/bin/next'
const BUILD_ENVIRONMENT = { NEXT_TELEMETRY_DISABLED: '1', MILLRACE_URL: DEAD_URLS[0], NODE_ENV: '' }
const BUILD_MS = 200_000
let directory: string

beforeAll(async () => {
  directory = await buildPackedExample('nextjs', {
    files: { ...GUIDE_FILES, ...TEST_FILES },
    packages: ['drizzle-orm@0.45.4', 'pg@8.23.1', '@types/pg@8.23.1'],
    environment: BUILD_ENVIRONMENT,
  })
})

/** Starts a broker, and returns functions that start the application's processes. They all end with the test. */
async function setUp() {
  const broker = await startHttpBroker()
  onTestFinished(() => broker.kill())
  await broker.send('PUT /v1/queues/other', { retry: { attempts: 3, delay_ms: 0 } })
  function spawn(line: string, settings: Record<string, string> = {}): Child {
    const environment = { ...BUILD_ENVIRONMENT, MILLRACE_URL: broker.url, ...settings }
    const child = new Child(process.execPath, line.split(' '), { directory, environment })
    // `next dev` has a child process, which SIGKILL would leave running.
    onTestFinished(async () => void (await child.kill(line.includes(' dev') ? 'SIGTERM' : 'SIGKILL')))
    return child
  }
  async function startWorker(): Promise<Child> {
    const worker = spawn('--import tsx worker.ts')
    await worker.waitFor('stdout', /worker started/)
    return worker
  }
  async function startServer(line = `${NEXT} start`, settings: Record<string, string> = {}) {
    const [port] = await freePorts(1)
    const server = spawn(line, { PORT: String(port), HOSTNAME: '127.0.0.1', ...settings })
    await server.waitFor('stdout', /Ready in/)
    const url = `http://127.0.0.1:${port}`
    const post = (path: string, init: RequestInit = {}) =>
      fetch(url + path, { method: 'POST', redirect: 'manual', ...init })
    async function sixStatuses(path: string, init?: RequestInit): Promise<number[]> {
      const statuses: number[] = []
      while (statuses.length < 6) statuses.push((await post(path, init)).status)
      return statuses
    }
    return { server, url, post, sixStatuses }
  }
  const expectAt = (path: string, expected: object) =>
    eventually(async () => expect(await broker.send(`GET /v1/${path}`)).toMatchObject(expected))
  return { broker, startWorker, startServer, expectAt }
}

const fiveTimes = (status: number) => Array<number>(5).fill(status)

/** Builds a copy of the application in which one file is added or replaced, and returns its directory. */
async function buildWith(path: string, text: string): Promise<string> {
  const copy = testDirectory()
  cpSync(directory, copy, {
    recursive: true,
    verbatimSymlinks: true,
    filter: (from) => !from.endsWith('.next'),
  })
  writeFileSync(join(copy, path), text)
  const options = { directory: copy, environment: BUILD_ENVIRONMENT, timeoutMs: BUILD_MS }
  // A standalone server has its own packages.
  await run('npm', ['run', 'build'], options).finally(() =>
    rm(join(copy, 'node_modules'), { recursive: true }),
  )
  return copy
}

it.each(['lib/millrace.ts', 'app/signups/route.ts', 'worker.ts', 'instrumentation.ts'])(
  "shows the example's %s in the guide",
  (path) => expect(GUIDE_FILES[path]).toBe(readFileSync(join(packageRoot, 'examples/nextjs', path), 'utf8')),
)

it('limits a route by the address that the proxy appended, and runs the jobs in a separate worker', async () => {
  const { startWorker, startServer, expectAt } = await setUp()
  await startWorker()
  const { server, post, sixStatuses } = await startServer()
  expect(await sixStatuses('/signups', { headers: { 'x-forwarded-for': '192.0.2.2' } })).toEqual([
    ...fiveTimes(202),
    429,
  ])
  const rejected = await post('/signups', { headers: { 'x-forwarded-for': '192.0.2.1, 192.0.2.2' } })
  expect(rejected.status).toBe(429)
  expect(Number(rejected.headers.get('retry-after'))).toBeGreaterThan(0)
  const allowed = await post('/signups', { headers: { 'x-forwarded-for': '192.0.2.1' } })
  expect(allowed.headers.get('ratelimit')).toContain('"signups";r=4;')
  for (const { headers } of [allowed, rejected])
    expect(headers.get('ratelimit-policy')).toBe('"signups";q=5;w=60')
  await expectAt('queues/welcome', { counts: { completed: 6 } })
  expect(server.stdout).not.toContain('worker started')
})

it('runs a scheduled job, and finishes it after SIGTERM', async () => {
  const { broker, startWorker } = await setUp()
  const worker = await startWorker()
  await broker.send('POST /v1/schedules/greeting/trigger')
  await worker.waitFor('stdout', /welcome, team/)
  expect(await worker.kill('SIGTERM')).toMatchObject({ code: 0, stderr: '' })
  expect(await broker.send('GET /v1/queues/welcome')).toMatchObject({ counts: { completed: 1 } })
})

it('limits a Server Action, and enqueues its job', async () => {
  const { startWorker, startServer } = await setUp()
  const worker = await startWorker()
  const { url, sixStatuses } = await startServer()
  const body = new FormData()
  body.set(/\$ACTION_ID_\w+/.exec(await (await fetch(url)).text())![0], '')
  body.set('name', 'Bea')
  expect(await sixStatuses('/', { body, headers: { origin: url } })).toEqual([...fiveTimes(200), 303])
  await worker.waitFor('stdout', /welcome, Bea/)
})

it('limits and enqueues in the edge runtime', async () => {
  const { startWorker, startServer } = await setUp()
  const worker = await startWorker()
  expect(await (await startServer()).sixStatuses('/edge')).toEqual([...fiveTimes(202), 429])
  await worker.waitFor('stdout', /welcome, edge/)
})

it('limits requests in proxy.ts', async () => {
  const { startWorker, startServer } = await setUp()
  await startWorker()
  const { post, sixStatuses } = await startServer()
  const response = await post('/proxied')
  expect([await response.text(), response.headers.has('ratelimit')]).toEqual(['passed', true])
  expect(await sixStatuses('/proxied')).toEqual([200, 200, 200, 200, 429, 429])
})

it('recognizes the errors of a client that another bundle created', async () => {
  const { startServer, expectAt } = await setUp()
  const { server, post } = await startServer(undefined, { NEXT_MANUAL_SIG_HANDLE: '1' })
  await server.waitFor('stdout', /worker started/)
  expect.soft(await (await post('/missing')).json()).toBe(true)
  const id = await (await post('/fail')).json()
  await expectAt(`queues/other/jobs/${id}`, { state: 'failed' })
  expect(server.stderr).not.toContain('will be retried')
})

it.skipIf(findPostgres().missing)('enqueues in a Drizzle transaction', async (context) => {
  const postgres = await Postgres.start({ fsync: 'off' })
  onTestFinished(() => postgres.stop())
  const { broker, startWorker, startServer } = await setUp()
  const worker = await startWorker()
  const { url, sql, startRelay } = await createOutbox(context, postgres, broker.url)
  await sql('CREATE TABLE users (name text UNIQUE DEFERRABLE INITIALLY DEFERRED)')
  const { post } = await startServer(undefined, { DATABASE_URL: url })
  // The second transaction fails at its commit, after it has written its outbox row.
  expect([(await post('/users')).status, (await post('/users')).status]).toEqual([200, 500])
  expect(await sql('SELECT target FROM millrace.outbox')).toEqual([{ target: 'welcome' }])
  startRelay()
  await worker.waitFor('stdout', /welcome, Dora/)
})

it('loses the leases of a frozen process, which then replaces its closed connections', async () => {
  const { broker, startWorker, startServer, expectAt } = await setUp()
  await startWorker()
  const proxy = await FaultProxy.open(broker.url)
  onTestFinished(() => proxy.close())
  const { server, post } = await startServer(undefined, { MILLRACE_URL: proxy.url })
  for (const path of ['/hold', '/signups']) expect((await post(path)).ok).toBe(true)
  server.process.kill('SIGSTOP')
  proxy.disconnectAll()
  await expectAt('locks', { locks: [] })
  await expectAt('queues/other', { counts: { running: 0, waiting: 1 } })
  const pending = post('/signups')
  server.process.kill('SIGCONT')
  const { status, headers } = await pending
  expect([status, headers.has('ratelimit')]).toEqual([202, true])
})

it('lets a schedule call a route through a webhook', async () => {
  const { broker, startServer } = await setUp()
  const { server, url } = await startServer()
  await broker.send('POST /v1/topics', { name: 'ticks' })
  await broker.send('PUT /v1/webhooks/app', { url: `${url}/cron`, topics: ['ticks'] })
  await broker.send('PUT /v1/schedules/call', { pattern: '@every 1s', target: { topic: 'ticks' } })
  await server.waitFor('stdout', /called by the broker/)
})

describe.each(['next start', 'a standalone server'])('SIGTERM to %s', (kind) => {
  let line = `${NEXT} start`

  beforeAll(async () => {
    if (kind === 'next start') return
    const copy = await buildWith('next.config.ts', "export default { output: 'standalone' }")
    line = join(copy, '.next/standalone/server.js')
  })

  it('cuts off running jobs by default', async () => {
    const { startServer, expectAt } = await setUp()
    const { server, post } = await startServer(line)
    await post('/hold')
    expect(await server.kill('SIGTERM')).toMatchObject({ code: 143 })
    await expectAt('queues/other', { counts: { running: 0, waiting: 1 } })
  })

  it('finishes running jobs and cuts off requests with NEXT_MANUAL_SIG_HANDLE', async () => {
    const { broker, startServer } = await setUp()
    const { server, post } = await startServer(line, { NEXT_MANUAL_SIG_HANDLE: '1' })
    const cutOff = expect(post('/slow')).rejects.toThrow('fetch failed')
    await server.waitFor('stdout', /responding/)
    await post('/signups?name=Cy')
    await server.waitFor('stdout', /welcome, Cy/)
    expect(await server.kill('SIGTERM')).toMatchObject({ code: 0 })
    expect(await broker.send('GET /v1/queues/welcome')).toMatchObject({ counts: { completed: 1 } })
    await cutOff
  })
})

it('keeps one client and one worker through hot reloads', async () => {
  const { startServer } = await setUp()
  const path = join(directory, 'lib/millrace.ts')
  onTestFinished(() => writeFileSync(path, GUIDE_FILES['lib/millrace.ts']!))
  const { server, post } = await startServer(`${NEXT} dev`)
  // The watcher can miss a change just after a compilation, so each try changes the file again.
  let version = 0
  async function reload(): Promise<void> {
    const log = `console.log('version ${++version} has clients: ' + (globalThis.clients ??= new Set()).add(millrace).size)`
    writeFileSync(path, GUIDE_FILES['lib/millrace.ts'] + log)
    await post('/missing')
    expect(new Set(server.stdout.match(/version \d+ has/g)).size).toBeGreaterThan(3)
  }
  await vi.waitFor(reload, { timeout: BUILD_MS, interval: 500 })
  expect(new Set(server.stdout.match(/clients: \d+/g))).toEqual(new Set(['clients: 1']))
  await post('/signups?name=Eve')
  await server.waitFor('stdout', /welcome, Eve/)
  expect(server.stdout.match(/worker started/g)).toHaveLength(1)
})

it('fails the build if the edge runtime imports Millrace', async () => {
  const text = `export const runtime = 'edge'\n${route('return Response.json(millrace)')}`
  await expect(buildWith('app/edge/route.ts', text)).rejects.toThrow("Export Millrace doesn't exist")
})
