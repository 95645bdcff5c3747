import { expect, it, vi } from 'vitest'
import { uuidToString } from '../../../src/base/uuid.ts'
import { LinkQueries, mirrorReportsOf } from '../../../src/broker/erasure/link-queries.ts'
import { erasureOf, erasuresOf, markErasure } from '../../../src/broker/erasure/stored-erasure.ts'
import { ERASURE_COMPLETION } from '../../../src/broker/metadata/erasures.ts'
import { ALLOW_ALL_AUTHORIZER } from '../../../src/model/security/access-control.ts'
import { ArchiveFixture } from '../../support/fixtures/archive-fixture.ts'
import { requestErasure, untilErased } from '../../support/fixtures/erasure.ts'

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
  const submit = async (owner: string, ageDays: number, topicCount = 9_000, provenance = {}) => {
    const id = String(++count).padStart(24, '0')
    const topics = Array.from({ length: topicCount }, () => topic)
    await cluster.done(erasures.submit({ ...template, id, createdMs: count, topics }, owner, provenance))
    const completion = { completedMs: Math.floor(environment.wallMs()) - ageDays * DAY_MS, removedDisks: [] }
    await cluster.until(() => erasureOf(metadata.image, id) !== null)
    const stored = erasureOf(metadata.image, id)!
    await cluster.done(markErasure(metadata, stored, ERASURE_COMPLETION, JSON.stringify(completion)))
  }
  const submitFollowUp = () => submit('a', 0, 9_000, { followUpOf: template.id })
  await expect(submit('a', 0, 11_000)).rejects.toThrow('split its topics')
  for (const ageDays of [6, 8, 0, 0]) await submit('a', ageDays)
  await submit('a', 0)
  expect(erasuresOf(metadata.image).map(({ createdMs }) => createdMs)).toEqual([2, 4, 5, 6])
  await expect(submit('a', 0)).rejects.toThrow('size limit')
  for (let left = 3; left > 0; left--) await submitFollowUp()
  await expect(submitFollowUp()).rejects.toThrow('size limit')
  await submit('b', 0)
}, 60_000)

it('completes a request although each attempt to complete an older one fails', async () => {
  const fixture = await ArchiveFixture.start()
  await fixture.createTopic({})
  const { progress } = await fixture.running[0]!.broker.broker.erasures.load()
  const collect = progress.collect.bind(progress)
  const spy = vi.spyOn(progress, 'collect').mockRejectedValue(new Error('no leader'))
  const older = await requestErasure(fixture, ['x'])
  spy.mockImplementation((erasure) =>
    erasure.id === older ? Promise.reject(new Error('no leader')) : collect(erasure),
  )
  await untilErased(fixture, await requestErasure(fixture, ['y']))
})

it("limits a reader's reports, also concurrent ones, and leaves space for other links", async () => {
  const fixture = await ArchiveFixture.start()
  await fixture.createTopic({})
  const id = await requestErasure(fixture, ['x'])
  const erasures = await fixture.running[0]!.broker.broker.erasures.load()
  const { metadata, environment } = erasures.context
  const queries = new LinkQueries(metadata, ALLOW_ALL_AUTHORIZER, environment)
  const report = (name: string, link: string) =>
    queries.report(
      { clusterId: 'c', link, id, topic: 't', isDone: false },
      { principal: { name, scope: null }, clientHost: '' },
    )
  await fixture.cluster.done(
    Promise.all(Array.from({ length: 50 }, (_, index) => report('not link', `${index}`))),
  )
  await fixture.cluster.done(report('link', 'real'))
  expect(mirrorReportsOf(metadata.image, id).slice(3)).toEqual([
    { clusterId: 'c', link: '3', user: 'not link', state: 'pending' },
    { clusterId: 'c', link: 'real', user: 'link', state: 'pending' },
  ])
})
