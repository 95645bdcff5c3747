import { randomBytes } from 'node:crypto'
import { expect, it, onTestFinished, vi } from 'vitest'
import { type Environment, systemEnvironment } from '../../../src/base/environment.ts'
import { runCli as runProgram } from '../../../src/cli/program.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { batchOf, produce } from '../../support/clients/kafka-request-helpers.ts'
import { FakeIo } from '../../support/fakes/fake-cli-io.ts'
import { ImitatedS3Server } from '../../support/fakes/imitated-s3-server.ts'
import { type S3Request, s3Error } from '../../support/fakes/s3-bucket.ts'
import type { S3Habits } from '../../support/fakes/s3-habits.ts'
import { testDirectory } from '../../support/runtime/test-directory.ts'
import { until } from '../../support/runtime/wait.ts'

const SETTINGS = {
  'http.listener': '127.0.0.1:0',
  'offsets.topic.num.partitions': '1',
  'transaction.state.log.num.partitions': '1',
}
const DENIED = s3Error(403, 'AccessDenied')

/** Starts a broker and a bucket. The test can change the bucket's `habits` later. */
async function start(habits: S3Habits = {}) {
  const s3 = await ImitatedS3Server.start(habits)
  const broker = await MemoryBroker.start(SETTINGS)
  onTestFinished(() => broker.stop())
  const wire = await broker.connect()
  await broker.createTopic(wire, 'orders')
  let skippedMs = 0
  const environment: Environment = Object.create(systemEnvironment, {
    monotonicMs: { value: () => systemEnvironment.monotonicMs() + skippedMs },
  })
  const launch = (command: string, ...options: string[]) => {
    const io = new FakeIo(environment)
    io.variables['MILLRACE_HTTP'] = new URL(broker.httpUrl).host
    io.variables['MILLRACE_BOOTSTRAP'] = `127.0.0.1:${broker.port}`
    const exited = runProgram(['backup', command, s3.url('repo'), ...options], io)
    const text = () => [...io.notes, io.outText].join('\n')
    return { io, exited, text, logs: (pattern: RegExp) => until(() => pattern.test(text())) }
  }
  const run = async (command: string, ...options: string[]) => {
    const { io, exited, text } = launch(command, ...options)
    return { exitCode: await exited, text: text(), out: io.outText }
  }
  /** Leaves an upload as a killed backup does. */
  const abandonUpload = (key = 'repo/packs/abandoned') =>
    fetch(`${s3.endpoint}/bucket/${key}?uploads`, { method: 'POST' })
  const deny = (isDenied: (request: S3Request) => boolean) => {
    s3.intercept = (request) => (isDenied(request) ? DENIED : undefined)
  }
  const skip = (ms: number) => {
    skippedMs += ms
  }
  return { s3, broker, wire, launch, run, abandonUpload, deny, skip }
}

it('continues and restores the newest backup of a bucket that lists in no order', async () => {
  const { run } = await start({ isDirectoryBucket: true, pageEntriesMax: 2 })
  for (let sequence = 1; sequence <= 6; sequence++)
    expect((await run('create')).text).toContain(`created backup ${sequence} `)
  expect((await run('prune', '--keep-last', '3')).text).toContain('deleted 3 backups')
  const restored = await run('restore', '--data', testDirectory(), '--json')
  expect(JSON.parse(restored.out)).toMatchObject({ backup: 6 })
})

it('rejects all writers of a store that ignores conditions, and still restores from it', async () => {
  const habits: { ifNoneMatch?: 'ignored' } = {}
  const { s3, run, launch } = await start(habits)
  const standby = testDirectory()
  await run('create')
  const follower = launch('restore', '--follow', '--data', standby)
  await follower.logs(/applied backup 1/)
  follower.io.interrupt()
  await follower.exited
  habits.ifNoneMatch = 'ignored'
  const keys = s3.bucket.keys()
  for (const [command, ...options] of [
    ['create'],
    ['schedule'],
    ['prune', '--keep-last', '1'],
    ['restore', '--follow', '--data', testDirectory()],
    ['failover', '--data', standby, '--without-secrets-key'],
  ])
    expect(await run(command!, ...options)).toMatchObject({
      exitCode: 2,
      text: expect.stringContaining('If-None-Match'),
    })
  expect(s3.bucket.keys()).toEqual(keys)
  for (const [command, ...options] of [
    ['list'],
    ['verify'],
    ['restore', '--data', testDirectory()],
    ['failover', '--data', standby, '--drill'],
  ])
    expect(await run(command!, ...options)).toMatchObject({ exitCode: 0 })
})

it('restores and follows with read-only credentials', async () => {
  const { run, launch, deny } = await start()
  await run('create')
  deny(({ method }) => method !== 'GET')
  expect(await run('restore', '--data', testDirectory())).toMatchObject({ exitCode: 0 })
  const follower = launch('restore', '--follow', '--data', testDirectory())
  await follower.logs(/a promotion needs permission to write[\s\S]*applied backup 1/)
  follower.io.interrupt()
  expect(await follower.exited).toBe(0)
})

it.each([
  ['create', 1],
  ['schedule', 0],
])('backup %s aborts its multipart upload when it is interrupted', async (command, exitCode) => {
  const { s3, wire, launch } = await start()
  for (let count = 0; count < 40; count++)
    await produce(wire, 'orders', batchOf([randomBytes(450_000).toString('hex')]))
  const backup = launch(command)
  s3.intercept = ({ query }) => {
    if (query.has('partNumber')) backup.io.interrupt()
    return undefined
  }
  expect(await backup.exited).toBe(exitCode)
  expect(s3.requests.some(({ query }) => query.has('partNumber'))).toBe(true)
  expect([s3.bucket.uploads.size, s3.bucket.keys('repo/backups/'), s3.bucket.keys('repo/lock')]).toEqual([
    0,
    [],
    [],
  ])
})

it('each writer aborts the uploads of a killed backup, and no others', async () => {
  const { s3, run, launch, abandonUpload } = await start()
  const openKeys = () => [...s3.bucket.uploads.values()].map(({ key }) => key)
  await abandonUpload('other/packs/running')
  for (const [command, ...options] of [['create'], ['prune', '--keep-last', '1']]) {
    await abandonUpload()
    await run(command!, ...options)
    expect(openKeys()).toEqual(['other/packs/running'])
  }
  await abandonUpload()
  await run('prune', '--keep-last', '1', '--dry-run')
  expect(openKeys()).toHaveLength(2)
  const schedule = launch('schedule')
  await until(() => openKeys().length === 1)
  schedule.io.interrupt()
  await schedule.exited
})

it('counts an unfinished upload for an erasure, and reports if it cannot list them', async () => {
  const { broker, run, abandonUpload, deny } = await start()
  const request = (path: string, init?: RequestInit) =>
    fetch(`${broker.httpUrl}/v1/erasures${path}`, init).then(
      (response) => response.json() as Promise<{ id: string; completed_at_ms: number | null }>,
    )
  const body = JSON.stringify({ confirm: true, keys: ['ann'] })
  const { id } = await request('', { method: 'POST', headers: { 'content-type': 'application/json' }, body })
  await vi.waitFor(async () => expect((await request(`/${id}`)).completed_at_ms).not.toBeNull(), 20_000)
  await run('create')
  const olderBackups = async () => JSON.parse((await run('erasures', '--json')).out).older_backups
  expect(await olderBackups()).toBe(0)
  await abandonUpload()
  expect(await olderBackups()).toBe(1)
  expect((await run('verify')).text).toContain('1 unfinished upload can hold erased records')
  deny(({ query }) => query.has('uploads'))
  expect(await olderBackups()).toBeNull()
  expect(await run('create')).toMatchObject({
    exitCode: 0,
    text: expect.stringContaining('allow s3:ListBucketMultipartUploads'),
  })
})

it.each(['schedule', 'restore'])('backup %s exits if the repository keeps rejecting it', async (command) => {
  const { run, launch, deny, skip } = await start()
  await run('create')
  const options = command === 'schedule' ? ['--every', '20ms'] : ['--follow', '--data', testDirectory()]
  const { exited, logs, text } = launch(command, ...options)
  await logs(/created backup 3|applied backup/)
  deny(() => true)
  await logs(/will (be retried|retry): .*AccessDenied/)
  skip(20_000)
  expect(await exited).toBe(2)
  expect(text()).toMatch(/^error: .*AccessDenied/m)
})

it('a schedule that may not delete keeps creating backups', async () => {
  const { launch, deny } = await start()
  deny(({ method }) => method === 'DELETE')
  const { io, exited, logs, text } = launch('schedule', '--every', '1ms', '--keep-last', '1')
  await logs(/old backups were not pruned: .*AccessDenied[\s\S]*created backup/)
  io.interrupt()
  expect(await exited).toBe(0)
  expect(text()).not.toContain('backup failed')
})
