import { expect, it } from 'vitest'
import type { Uuid } from '../../../base/uuid.ts'
import { type Actor, UNRESTRICTED_ACCESS } from '../service-access.ts'
import { authorizedLookups, authorizedTopics } from './authorized-topics.ts'
import type { RecordLookups, SourceTopics } from './source-topics.ts'

const SOURCE = { topicId: 'source-topic-id!' as Uuid, partition: 0 }
const PAGE = { startOffset: 0, endOffset: 1, records: [] }
const ANN = { name: 'ann', clientHost: '' }
const BOB = { name: 'bob', clientHost: '' }

it('a read needs a reader that is allowed both before and after it', async () => {
  const allowed = new Set<Actor>([ANN])
  const access = { ...UNRESTRICTED_ACCESS, mayRead: (actor: Actor) => allowed.has(actor) }
  const topics = authorizedTopics({ longPoll: async () => PAGE } as unknown as SourceTopics, access)
  expect(await topics.longPoll(SOURCE, 0, () => [BOB])).toBeNull()
  expect(await topics.longPoll(SOURCE, 0, () => [BOB, ANN])).toBe(PAGE)
  const longPoll = topics.longPoll(SOURCE, 0, () => [ANN])
  allowed.clear()
  access.version++
  expect(await longPoll).toBeNull()
})

it('a topic is created only for an actor that may create it', () => {
  const created: string[] = []
  const lookups = authorizedLookups(
    { createTopic: (name: string) => created.push(name) } as unknown as RecordLookups,
    {
      ...UNRESTRICTED_ACCESS,
      mayCreate: (actor) => actor === ANN,
    },
  )
  lookups.createTopic('of-ann', ANN)
  lookups.createTopic('of-bob', BOB)
  expect(created).toEqual(['of-ann'])
})
