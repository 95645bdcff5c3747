import { expect, it } from 'vitest'
import { loadCodecIfNeeded } from '../../../src/protocol/compression.ts'
import { encodeBatch } from '../../../src/protocol/records.ts'
import { produce } from '../../support/clients/kafka-request-helpers.ts'
import { ArchiveFixture } from '../../support/fixtures/archive-fixture.ts'
import {
  brokerFilesWithMarker,
  pendingCopies,
  requestErasure,
  untilErased,
} from '../../support/fixtures/erasure.ts'

const MARKER = 'x-personal-data'

it('erases a key with every codec, and keeps other and later records', async () => {
  const fixture = await ArchiveFixture.start()
  await fixture.createTopic({})
  await loadCodecIfNeeded('zstd')
  const codecs = ['none', 'gzip', 'snappy', 'lz4', 'zstd'] as const
  for (const compression of codecs) {
    const records = [MARKER, compression, MARKER].map((value) => ({
      timestamp: Date.now(),
      key: Buffer.from(value[0]!),
      value: Buffer.from(value),
    }))
    await fixture.cluster.done(
      produce((await fixture.leader()).client, 't', encodeBatch({ records, compression })),
    )
  }
  await fixture.write(MARKER)
  expect(await brokerFilesWithMarker(fixture, MARKER)).toHaveLength(1)
  const id = await requestErasure(fixture, ['x', 'unknown'])
  await fixture.write('x-later')
  await untilErased(fixture, id)
  expect(await brokerFilesWithMarker(fixture, MARKER)).toEqual([])
  expect(await fixture.read()).toEqual([...codecs, 'x-later'])
  expect(await fixture.read(4)).toEqual([...codecs.slice(1), 'x-later'])
})

it('stays open until an offline replica has returned and erased its records', async () => {
  const fixture = await ArchiveFixture.start(3)
  await fixture.createTopic({ 'segment.ms': '1' })
  for (const value of ['a', MARKER, 'b', MARKER]) await fixture.write(value)
  await fixture.cluster.pass(500)
  const offline = fixture.running[2]!
  const { nodeId } = offline.broker.broker
  await fixture.stop(offline)
  await fixture.write('c')
  const id = await requestErasure(fixture, ['x'])
  await fixture.eventually(() => pendingCopies(fixture, id), [`disk ${nodeId}`, `replica ${nodeId}`])
  expect(await brokerFilesWithMarker(fixture, MARKER)).toEqual([])
  await fixture.join({}, offline.broker.fileSystem)
  expect(await brokerFilesWithMarker(fixture, MARKER)).toHaveLength(2)
  await untilErased(fixture, id)
  expect(await brokerFilesWithMarker(fixture, MARKER)).toEqual([])
  expect(await fixture.read()).toEqual(['a', 'b', 'c'])
})

it('stays open until the records have left the write-ahead log', async () => {
  const fixture = await ArchiveFixture.start(0)
  fixture.cluster.alwaysUsesWal = true
  await fixture.join({})
  await fixture.createTopic({})
  for (const value of ['a', MARKER, 'b']) await fixture.write(value)
  expect(await brokerFilesWithMarker(fixture, MARKER)).toContainEqual(expect.stringContaining('/wal.'))
  await untilErased(fixture, await requestErasure(fixture, ['x']))
  expect(await brokerFilesWithMarker(fixture, MARKER)).toEqual([])
  expect(await fixture.read()).toEqual(['a', 'b'])
})
