/** Builds examples/nestjs from the packed SDK, and runs it against a broker. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { startChild } from '../support/runtime/child-process.ts'
import { packageRoot } from '../support/runtime/package-root.ts'
import { startHttpBroker } from './brokers.ts'
import { buildPackedExample } from './packed-example.ts'
import { eventually } from './scenarios/scenario.ts'

const read = (path: string) => readFileSync(join(packageRoot, 'examples/nestjs', path), 'utf8')

/**
 * Adds a job that is still running at SIGTERM, a database in the same module that closes on shutdown, and a global module
 * that uses the client first and last.
 */
const ADDITIONS = {
  'src/app.module.ts': read('src/app.module.ts')
    .replace('providers: [', 'providers: [Database, SlowProcessor, ')
    .replace('imports: [', 'imports: [EarlyModule, ')
    .replace('queues: {', 'queues: { slow: {},')
    .replace('\n\n@Module', "\nimport { Database, EarlyModule, SlowProcessor } from './slow.js'\n\n@Module"),
  'src/slow.ts': `import { once } from 'node:events'
    import { Global, Injectable, Module } from '@nestjs/common'
    import { Millrace } from 'millrace-client'
    import { Process, Processor } from 'millrace-client/nestjs'

    @Global()
    @Module({})
    export class EarlyModule {
      constructor(private readonly millrace: Millrace) {}
      onModuleInit = () => this.millrace.queues.get('slow')
      onApplicationShutdown = this.onModuleInit
    }

    @Injectable()
    export class Database {
      isOpen = true
      onModuleDestroy() {
        this.isOpen = false
      }
    }

    @Processor('slow')
    export class SlowProcessor {
      constructor(private readonly database: Database) {}

      @Process('export')
      async export() {
        console.log('export started')
        await once(process, 'SIGTERM')
        await fetch(process.env.MILLRACE_URL + '/health/ready')
        return { isOpen: this.database.isOpen }
      }
    }`,
}

it.for([
  ['12 with ES modules', read('package.json')],
  [
    '11 with CommonJS',
    read('package.json').replaceAll('12.8.0', '11.2.16').replace('"module"', '"commonjs"'),
  ],
])('runs a limited route, a job and a schedule on NestJS %s', async ([, manifest], { onTestFinished }) => {
  const directory = await buildPackedExample('nestjs', { files: { ...ADDITIONS, 'package.json': manifest! } })
  const broker = await startHttpBroker()
  onTestFinished(broker.kill)
  const { child, match } = await startChild(
    process.execPath,
    ['dist/main.js'],
    { pattern: /listening on (\S+)/, withinMs: 60_000 },
    { directory, environment: { MILLRACE_URL: broker.url, PORT: '0' } },
  )
  onTestFinished(() => void child.process.kill('SIGKILL'))

  const statuses: number[] = []
  while (statuses.length < 6)
    statuses.push((await fetch(`${match[1]}/signups?name=Ann`, { method: 'POST' })).status)
  expect(statuses).toEqual([202, 202, 202, 202, 202, 429])
  await broker.send('POST /v1/schedules/greeting/trigger')
  await eventually(async () =>
    expect(await broker.send('GET /v1/queues/welcome')).toMatchObject({
      retry: { attempts: 5 },
      counts: { completed: 6 },
    }),
  )
  await eventually(() => expect(child.stdout).toMatch(/welcome, Ann.*welcome, everyone/s))

  const { id } = await broker.send('POST /v1/queues/slow/jobs', { payload: null, name: 'export' })
  await eventually(() => expect(child.stdout).toContain('export started'))
  await child.kill('SIGTERM')
  expect(await broker.send(`GET /v1/queues/slow/jobs/${id}`)).toMatchObject({
    attempt: 1,
    result: { isOpen: true },
  })
  expect(child.stderr).toBe('')
})
