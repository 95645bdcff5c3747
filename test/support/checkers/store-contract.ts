import { Readable } from 'node:stream'
import { expect, onTestFinished, vi } from 'vitest'
import { systemEnvironment } from '../../../src/base/environment.ts'
import { batchBytes, batchNextOffset } from '../../../src/protocol/record-batch.ts'
import type { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { listObjects, type ObjectStore } from '../../../src/storage/objects/object-store.ts'
import { openObjectStore } from '../../../src/storage/objects/open-store.ts'
import { MemoryBroker } from '../brokers/memory-broker.ts'
import { committedValues } from '../clients/committed-values.ts'
import { batchOf, fetchOne, offsetAt, produce } from '../clients/kafka-request-helpers.ts'
import { jsonOf, runCli } from '../clients/run-cli.ts'
import type { WireClient } from '../clients/wire-client.ts'
import { isRecordObject } from '../fakes/faulty-store.ts'
import { recordingLogger } from '../fakes/recording-logger.ts'
import type { S3_HABITS } from '../fakes/s3-habits.ts'
import { OFFSETS, TIERED } from '../fixtures/archive-fixture.ts'
import { MemoryBackups } from '../fixtures/memory-backups.ts'
import { MemoryStandby } from '../fixtures/memory-standby.ts'

/** The expected result for a store. It is also a row of the table in docs/operations/object-stores.md. */
interface StoreExpectation {
  readonly name: string
  /** The header for whose lack Millrace refuses the store. */
  readonly lacks?: 'If-None-Match' | 'If-Match'
}

export const IMITATED_STORES: Readonly<Record<keyof typeof S3_HABITS, StoreExpectation>> = {
  amazon: { name: 'Amazon S3' },
  amazonObjectLock: { name: 'Amazon S3 with Object Lock' },
  amazonExpress: { name: 'Amazon S3 Express One Zone' },
  ceph: { name: 'Older Ceph, DigitalOcean Spaces' },
  cloudflare: { name: 'Cloudflare R2' },
  google: { name: 'Google Cloud Storage', lacks: 'If-None-Match' },
  backblaze: { name: 'Backblaze B2', lacks: 'If-None-Match' },
  swift: { name: 'OpenStack Swift 2.36', lacks: 'If-Match' },
}

export const REAL_STORES = {
  minio: { name: 'MinIO' },
  seaweedfs: { name: 'SeaweedFS' },
} as const satisfies Record<string, StoreExpectation>

const WAIT = { timeout: 60_000, interval: 20 }
/** Together, these values fill more than one part of a multipart upload. */
const LARGE_VALUES = Array.from({ length: 17 }, (_, index) => `${index}`.padEnd(1_000_000, `${index}.`))

/** A broker with the topic `t`, and the values that were written to it. */
class Source {
  readonly values: string[] = []
  readonly broker: MemoryBroker
  readonly client: WireClient

  private constructor(broker: MemoryBroker, client: WireClient) {
    this.broker = broker
    this.client = client
  }

  static async start(...args: Parameters<typeof MemoryBroker.start>): Promise<Source> {
    const broker = await MemoryBroker.start({ 'http.listener': '127.0.0.1:0', ...args[0] }, args[1])
    onTestFinished(() => broker.stop())
    return new Source(broker, await broker.connect())
  }

  async write(...values: readonly string[]): Promise<void> {
    for (const value of values) expect((await produce(this.client, 't', batchOf([value]))).errorCode).toBe(0)
    this.values.push(...values)
  }

  async localStartOffset(): Promise<number> {
    return (await offsetAt(this.client, 't', OFFSETS.local, { version: 11 })).offset
  }

  backUp(url: string) {
    return runCli(this.broker.port, `backup create ${url} --http ${new URL(this.broker.httpUrl).host}`)
  }

  /** Expects that a broker, by default this one, returns exactly the written values. */
  async expectValues(client = this.client): Promise<void> {
    const values: string[] = []
    for (let fetchOffset = 0, end = 1; fetchOffset < end; ) {
      const { errorCode, records, highWatermark } = await fetchOne(
        client,
        't',
        { fetchOffset },
        { maxWaitMs: 100 },
      )
      expect(errorCode).toBe(0)
      end = highWatermark
      values.push(...committedValues(records!, null))
      for (let at = 0; at < records!.length; at += batchBytes(records!, at))
        fetchOffset = batchNextOffset(records!, at)
    }
    expect(values.map((value, index) => value === this.values[index])).toEqual(this.values.map(() => true))
  }

  async expectValuesOn(fileSystem: MemoryFileSystem): Promise<void> {
    const copy = await MemoryBroker.start({}, { fileSystem })
    await this.expectValues(await copy.connect()).finally(() => copy.stop())
  }
}

async function open(url: string): Promise<ObjectStore> {
  const store = await openObjectStore(url, {}, systemEnvironment)
  onTestFinished(() => store.close?.())
  return store
}

const keysOf = async (store: ObjectStore) => (await listObjects(store, '')).map(({ key }) => key)
const refusalFor = (header: string) => `does not support conditional writes with ${header} `
const SUCCESS = { exitCode: 0 }

async function checkBackupAndStandby(url: string, isLarge: boolean): Promise<void> {
  const source = await Source.start()
  await source.broker.createTopic(source.client, 't')
  const backups = new MemoryBackups(await open(url))
  const standby = new MemoryStandby(backups.repository)
  const backUp = async (...values: readonly string[]) => {
    await source.write(...values)
    const { exitCode, notes } = await source.backUp(url)
    expect([exitCode, notes]).toEqual([0, [expect.stringContaining('created backup')]])
  }
  const run = (line: string) => runCli(source.broker.port, `backup ${line} ${url}`)

  await backUp('first')
  await standby.catchUp()
  await backUp(...(isLarge ? LARGE_VALUES : ['second']))
  await backUp('third')
  await standby.catchUp()
  expect(await run('prune --keep-last 2')).toMatchObject(SUCCESS)
  expect(jsonOf(await run('list --json'))).toMatchObject([{ backup: 2 }, { backup: 3 }])
  expect(await run('verify')).toMatchObject(SUCCESS)
  await source.expectValuesOn(await backups.restore())
  expect(await backups.store.listUploads('packs/')).toEqual([])

  const lock = await backups.store.lock('first', 0, () => {})
  await expect((await open(url)).lock('second', 0, () => {})).rejects.toMatchObject({ kind: 'locked' })
  await lock.release()

  await standby.promote()
  await source.expectValuesOn(standby.disk)
  expect((await source.backUp(url)).notes.join()).toMatch(/promoted/)
}

async function checkMultipartUpload(url: string): Promise<void> {
  const store = await open(url)
  const bytes = Buffer.from(LARGE_VALUES.join(''))
  await store.put('packs/a', Readable.from([bytes]))
  expect((await store.get('packs/a', 0, bytes.length + 1)).equals(bytes)).toBe(true)
  expect(await store.listUploads('packs/')).toEqual([])
}

async function checkArchive(url: string): Promise<void> {
  const source = await Source.start({
    'remote.storage.url': url,
    'log.retention.check.interval.ms': '50',
  })
  const { broker, client } = source
  await broker.createTopic(client, 't', TIERED)
  await source.write('first', 'second', 'third')
  await vi.waitFor(async () => expect(await source.localStartOffset()).toBe(3), WAIT)
  await source.expectValues()

  // An erasure replaces an object in this way, and the replacement must exclude a late write.
  const store = await open(url)
  const { key, byteLength } = (await listObjects(store, '')).find((object) => isRecordObject(object.key))!
  const bytes = await store.get(key, 0, byteLength)
  const version = await store.versionOf(key)
  await store.put(key, [bytes, Buffer.from('changed')], undefined, version)
  await expect(store.put(key, [bytes], undefined, version)).rejects.toMatchObject({ kind: 'exists' })
}

async function checkRefusal(urlOf: (prefix: string) => string, header: string): Promise<void> {
  const refusal = refusalFor(header)
  const { logger, lines } = recordingLogger('error')
  const source = await Source.start(
    { 'remote.storage.url': urlOf('archive'), 'log.retention.check.interval.ms': '50' },
    { logger },
  )
  await source.broker.createTopic(source.client, 't', TIERED)
  await source.write('first', 'second')
  const refused = { exitCode: 2, notes: [expect.stringContaining(refusal)] }
  expect(await source.backUp(urlOf('repository'))).toMatchObject(refused)
  await vi.waitFor(() => expect(lines.join()).toContain(refusal), WAIT)
  expect(await source.localStartOffset()).toBe(0)
  await source.expectValues()
  await source.broker.stop()
  expect((await keysOf(await open(urlOf('')))).filter((key) => !key.includes('/probes/'))).toEqual([])
}

/** Copies a repository into a refused store, as an earlier release could have written it. */
async function checkRefusedRepository(url: string, header: string): Promise<void> {
  const source = await Source.start()
  await source.broker.createTopic(source.client, 't')
  await source.write('first')
  const original = new MemoryBackups()
  await original.takeFrom(source.broker)
  const { host: bucket, pathname, searchParams } = new URL(url)
  for (const { key, byteLength } of await listObjects(original.store, '')) {
    const body = await original.store.get(key, 0, byteLength)
    await fetch(`${searchParams.get('endpoint')}/${bucket}${pathname}/${key}`, { method: 'PUT', body })
  }
  const copy = new MemoryBackups(await open(url))
  const keys = await keysOf(copy.store)
  await source.expectValuesOn(await copy.restore())
  const standby = new MemoryStandby(copy.repository)
  await expect(standby.catchUp().then(() => standby.promote())).rejects.toThrow(refusalFor(header))
  expect((await runCli(source.broker.port, `backup prune --keep-last 1 ${url}`)).notes.join()).toContain(
    refusalFor(header),
  )
  expect(await keysOf(copy.store)).toEqual(keys)
}

/**
 * Runs backups, a standby and an archive against an empty bucket. Each must work, or the store must be refused before
 * it holds any data. With `isLarge`, a backup needs a multipart upload, which is otherwise checked alone.
 */
export async function checkStoreContract(
  urlOf: (prefix: string) => string,
  { lacks }: StoreExpectation,
  isLarge = true,
): Promise<void> {
  if (lacks !== undefined) {
    await checkRefusal(urlOf, lacks)
    return checkRefusedRepository(urlOf('earlier'), lacks)
  }
  await Promise.all([
    checkBackupAndStandby(urlOf('repository'), isLarge),
    checkArchive(urlOf('archive')),
    isLarge || checkMultipartUpload(urlOf('parts')),
  ])
}
