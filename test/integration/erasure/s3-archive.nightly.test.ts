import { expect, it, onTestFinished, vi } from 'vitest'
import { systemEnvironment } from '../../../src/base/environment.ts'
import { erasureOf } from '../../../src/broker/erasure/stored-erasure.ts'
import { encodeBatch } from '../../../src/protocol/records.ts'
import { listObjects } from '../../../src/storage/objects/object-store.ts'
import { openObjectStore } from '../../../src/storage/objects/open-store.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { produce } from '../../support/clients/kafka-request-helpers.ts'
import { isRecordObject } from '../../support/fakes/faulty-store.ts'
import { TIERED } from '../../support/fixtures/archive-fixture.ts'
import { findMinio, MINIO_LOGIN, Minio } from '../../support/runtime/minio.ts'

const MARKER = 'x-personal-data'
const WAIT = { timeout: 120_000, interval: 100 }
const command = findMinio()

it.skipIf(command === null)(
  'replaces an object in MinIO, which rejects a late write',
  async () => {
    const minio = await Minio.start(command!)
    onTestFinished(() => minio.stop())
    for (const [name, value] of Object.entries({ ...MINIO_LOGIN, AWS_REGION: 'us-east-1' }))
      vi.stubEnv(name, value)
    onTestFinished(() => void vi.unstubAllEnvs())
    const url = `s3://backups/archive?endpoint=${minio.endpoint}`
    const store = await openObjectStore(url, {}, systemEnvironment)
    const broker = await MemoryBroker.start({
      'remote.storage.url': url,
      'log.retention.check.interval.ms': '200',
    })
    onTestFinished(() => broker.stop())
    const client = await broker.connect()
    await broker.createTopic(client, 't', TIERED)
    const records = [MARKER, 'kept'].map((value) => ({
      timestamp: Date.now(),
      key: Buffer.from(value[0]!),
      value: Buffer.from(value),
    }))
    await produce(client, 't', encodeBatch({ records }))
    const read = async () => {
      const { key, byteLength } = (await listObjects(store, '')).find((object) => isRecordObject(object.key))!
      return { key, bytes: await store.get(key, 0, byteLength), version: await store.versionOf(key) }
    }
    const before = await vi.waitFor(read, WAIT)
    const erasures = await broker.broker.erasures.load()
    const { image } = erasures.context.metadata
    const erasure = await erasures.prepare([image.topics.get('t')!], [Buffer.from('x')])
    await erasures.submit(erasure, 'User:test')
    await vi.waitFor(() => expect(erasureOf(image, erasure.id)?.completion).toBeTruthy(), WAIT)
    await expect(store.put(before.key, [before.bytes], undefined, before.version)).rejects.toMatchObject({
      kind: 'exists',
    })
    const { bytes } = await read()
    expect([before.bytes.includes(MARKER), bytes.includes(MARKER), bytes.includes('kept')]).toEqual([
      true,
      false,
      true,
    ])
  },
  600_000,
)
