import { expect, it } from 'vitest'
import { uuidToString } from '../../../src/base/uuid.ts'
import { erasureOf, erasuresOf, markErasure } from '../../../src/broker/erasure/stored-erasure.ts'
import { ERASURE_COMPLETION } from '../../../src/broker/metadata/erasures.ts'
import { ArchiveFixture } from '../../support/fixtures/archive-fixture.ts'

const DAY_MS = 24 * 60 * 60 * 1000

it('stores the largest request through any broker, and evicts only old requests for a new one', async () => {
  const fixture = await ArchiveFixture.start(2)
  const { cluster, running } = fixture
  const erasures = await running[1]!.broker.broker.erasures.load()
  const { metadata, environment } = erasures.context
  const keys = Array.from({ length: 10_000 }, (_, index) => Buffer.from(String(index)))
  const template = await cluster.done(erasures.prepare([], keys))
  const topic = { id: uuidToString(metadata.incarnation), name: 'x'.repeat(15), endOffsets: [1_000] }
  let count = 0
  const submit = async (owner: string, ageDays: number, topicCount = 9_000) => {
    const id = String(++count).padStart(24, '0')
    const topics = Array.from({ length: topicCount }, () => topic)
    await cluster.done(erasures.submit({ ...template, id, createdMs: count, topics }, owner))
    const completion = { completedMs: Math.floor(environment.wallMs()) - ageDays * DAY_MS, removedDisks: [] }
    await cluster.until(() => erasureOf(metadata.image, id) !== null)
    const stored = erasureOf(metadata.image, id)!
    await cluster.done(markErasure(metadata, stored, ERASURE_COMPLETION, JSON.stringify(completion)))
  }
  await expect(submit('a', 0, 11_000)).rejects.toThrow('split its topics')
  for (const ageDays of [6, 8, 0, 0]) await submit('a', ageDays)
  await submit('a', 0)
  expect(erasuresOf(metadata.image).map(({ createdMs }) => createdMs)).toEqual([2, 4, 5, 6])
  await expect(submit('a', 0)).rejects.toThrow('size limit')
  await submit('b', 0)
}, 60_000)
