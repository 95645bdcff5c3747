import { readFileSync } from 'node:fs'
import { Controller, Inject, Module, type ModuleMetadata } from '@nestjs/common'
import { LazyModuleLoader, NestFactory, REQUEST } from '@nestjs/core'
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest'
import { jobService } from '../../../src/extensions/jobs/service.ts'
import { MemoryBroker } from '../../../test/support/brokers/memory-broker.ts'
import { packageRoot } from '../../../test/support/runtime/package-root.ts'
import { MillraceModule, type MillraceModuleOptions, Process, Processor } from './nestjs.ts'
import { Millrace, NonRetryableError, type RunningJob } from './node-client.ts'

let broker: MemoryBroker
let client: Millrace

beforeAll(async () => {
  broker = await MemoryBroker.withServices(jobService.clone())
  client = new Millrace(broker.httpUrl)
})
afterAll(async () => {
  await client?.close()
  await broker?.stop()
})

/** This project compiles no decorators, so the tests call them as functions. */
function moduleOf(metadata: ModuleMetadata) {
  class TestModule {}
  Module(metadata)(TestModule)
  return TestModule
}

async function start(options: MillraceModuleOptions, { imports = [], providers = [] }: ModuleMetadata) {
  const config = moduleOf({ providers: [{ provide: 'url', useValue: broker.httpUrl }], exports: ['url'] })
  const millrace = MillraceModule.forRootAsync({
    imports: [config],
    inject: ['url'],
    useFactory: async (url: string) => ({ url, ...options }),
  })
  const root = moduleOf({ imports: [millrace, ...imports], providers })
  const app = await NestFactory.createApplicationContext(root, { logger: false, abortOnError: false })
  onTestFinished(() => app.close())
  return app
}

async function outcomeOf(queue: string, payload: unknown, name?: string) {
  return client.jobs.waitFor(queue, (await client.jobs.enqueue(queue, payload, { name })).id)
}

it('creates queues, injects the client, and runs a processor once although it has an alias', async () => {
  class Mail {
    readonly outcomes: unknown[] = []
    readonly millrace: Millrace
    constructor(millrace: Millrace) {
      this.millrace = millrace
    }
    process({ payload }: RunningJob<string>, signal: AbortSignal) {
      if (payload === 'bad') throw new NonRetryableError('no address')
      return [payload, signal.aborted, this.millrace instanceof Millrace]
    }
    async around(_: RunningJob, run: () => Promise<unknown>) {
      this.outcomes.push(await run())
    }
    async onOutcome({ payload }: RunningJob, outcome: string, error?: Error) {
      await client.queues.get('mail')
      this.outcomes.push([payload, outcome, error?.message])
    }
  }
  Inject(Millrace)(Mail, undefined, 0)
  Processor('mail')(Mail)
  const worker = vi.spyOn(Object.getPrototypeOf(client.jobs), 'worker')
  onTestFinished(() => worker.mockRestore())
  const everything = { provide: 'proxy', useValue: new Proxy({}, { has: () => true }) }
  const feature = moduleOf({
    providers: [
      Mail,
      { provide: 'alias', useExisting: Mail },
      { provide: 'same', inject: [Mail], useFactory: (mail) => mail },
      everything,
    ],
  })
  const app = await start({ queues: { mail: { concurrency: 7 } } }, { imports: [feature] })

  expect(await client.queues.get('mail')).toMatchObject({ concurrency: 7 })
  expect((await outcomeOf('mail', 'ann')).result).toEqual(['ann', false, true])
  expect((await outcomeOf('mail', 'bad')).state).toBe('failed')
  await app.close()
  expect(app.get(Mail).outcomes).toEqual([
    ['ann', false, true],
    ['ann', 'completed', undefined],
    ['bad', 'failed', 'no address'],
  ])
  expect(worker).toHaveBeenCalledOnce()
})

it('selects a method by job name, on a new instance for each job if the processor is request-scoped', async () => {
  class Accounts {
    readonly job: RunningJob
    constructor(job: RunningJob) {
      this.job = job
    }
    open() {
      return `opened ${this.job.payload}`
    }
    close() {
      return `closed ${this.job.payload}`
    }
  }
  Inject(REQUEST)(Accounts, undefined, 0)
  for (const name of ['open', 'close']) Process(name)(Accounts.prototype, name)
  Processor('accounts')(Accounts)
  class Other extends Accounts {
    override open() {
      return 'other'
    }
  }
  Processor('other')(Other)
  const imports = [Accounts, Other].map((useClass) =>
    moduleOf({ providers: [{ provide: 'processor', useClass }] }),
  )
  await start({ queues: { accounts: {}, other: {} } }, { imports })

  expect((await outcomeOf('other', 'ann', 'open')).result).toBe('other')
  expect((await outcomeOf('accounts', 'ann', 'open')).result).toBe('opened ann')
  expect((await outcomeOf('accounts', 'bob', 'close')).result).toBe('closed bob')
})

it('runs jobs only between the last bootstrap hook and the first destroy hook', async () => {
  const events: string[] = []
  class Database {
    async onApplicationBootstrap() {
      const { counts } = await client.queues.get('exports')
      events.push(`opened with ${counts.waiting} waiting`)
    }
    onModuleDestroy() {
      events.push('closed')
    }
  }
  class Exports {
    async process(_: RunningJob, signal: AbortSignal) {
      events.push('started')
      await new Promise((resolve) => signal.addEventListener('abort', resolve))
      events.push('aborted')
    }
  }
  Processor('exports')(Exports)
  await client.queues.set('exports')
  const { id } = await client.jobs.enqueue('exports', 1)
  const app = await start(
    { stopTimeoutMs: 1 },
    { imports: [moduleOf({ providers: [Exports] })], providers: [Database] },
  )
  await vi.waitFor(() => expect(events).toContain('started'), 30_000)
  await app.close()

  expect(events).toEqual(['opened with 1 waiting', 'started', 'aborted', 'closed'])
  expect(await client.jobs.get('exports', id)).toMatchObject({ state: 'waiting', attempt: 0 })
  await expect(app.get(Millrace).queues.get('exports')).rejects.toThrow('the client was closed')
})

it('starts no worker if a processor or the module is set up wrongly', async () => {
  class Valid {
    process() {}
  }
  class Empty {}
  class Both extends Valid {
    open() {}
  }
  class Scoped extends Valid {
    onError() {}
  }
  class Plain {}
  for (const { prototype } of [Both, Plain]) Process('open')(prototype, 'open')
  for (const processor of [Valid, Empty]) Processor('any')(processor)
  Inject(REQUEST)(Scoped, undefined, 0)
  const worker = vi.spyOn(Object.getPrototypeOf(client.jobs), 'worker')
  onTestFinished(() => worker.mockRestore())
  for (const [processor, problem] of [
    [Empty, 'needs either'],
    [Both, 'needs either'],
    [Scoped, 'exists only during a job'],
    [Plain, 'has @Process methods, but no'],
  ] as const)
    await expect(start({}, { providers: [Valid, processor] })).rejects.toThrow(`${processor.name} ${problem}`)
  await expect(start({}, { imports: [MillraceModule.forRoot()], providers: [Valid] })).rejects.toThrow(
    'imported twice',
  )
  await expect(start({ queues: { bad: { concurrency: 0 } } }, {})).rejects.toThrow(
    'queue bad: concurrency must',
  )
  expect(() => Process('open')(Both.prototype, 'process')).toThrow('two methods')
  expect(worker).not.toHaveBeenCalled()
})

it('runs one worker for a controller, and for each processor of modules that are loaded lazily', async () => {
  const processorOf = (queue: string) => {
    class Handler {
      readonly #queue = queue
      process() {
        return this.#queue
      }
    }
    Processor(queue)(Handler)
    return Handler
  }
  const controller = processorOf('controller')
  Controller()(controller)
  const worker = vi.spyOn(Object.getPrototypeOf(client.jobs), 'worker')
  onTestFinished(() => worker.mockRestore())
  const queues = { controller: {}, lazy1: {}, lazy2: {} }
  const app = await start({ queues }, { imports: [moduleOf({ controllers: [controller] })] })
  const load = (provider: ReturnType<typeof processorOf> | (new () => object)) =>
    app.get(LazyModuleLoader).load(() => moduleOf({ providers: [provider] }))
  await Promise.all([load(processorOf('lazy1')), load(processorOf('lazy2'))])
  for (const queue of Object.keys(queues)) expect(await outcomeOf(queue, 1)).toMatchObject({ result: queue })
  expect(worker).toHaveBeenCalledTimes(3)
  class Empty {}
  Processor('any')(Empty)
  await expect(load(Empty)).rejects.toThrow('Empty needs either')
})

it('has the files of the example in its guide', () => {
  const guide = readFileSync(`${packageRoot}/docs/guides/nestjs.md`, 'utf8')
  expect(Array.from(guide.matchAll(/^```ts\n(.*?)^```/gms), ([, code]) => code)).toEqual(
    ['app.module', 'signups.controller', 'welcome.processor'].map((name) =>
      readFileSync(`${packageRoot}/examples/nestjs/src/${name}.ts`, 'utf8'),
    ),
  )
})
