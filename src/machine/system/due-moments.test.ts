import { expect, it } from 'vitest'
import { settled, until } from '../../../test/support/turns.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import type { Uuid } from '../../base/uuid.ts'
import { DueMoments } from './due-moments.ts'
import type { FoundRecords } from './record-lookups.ts'
import { OPEN_ACCESS } from './service-access.ts'
import type { PartitionId, RecordReference, SourceRecord } from './system-machine.ts'

const NEAR: PartitionId = { topicId: 'topic that is up ' as Uuid, partition: 0 }
const FAR: PartitionId = { topicId: 'topic that sleeps' as Uuid, partition: 0 }

/** Moments on their way to a machine that has a record for each, at the offset of its id. */
function rig(find: (source: PartitionId, offsets: readonly number[]) => FoundRecords | null) {
  const environment = new ManualEnvironment()
  const references = new Map<number, RecordReference>()
  const told: (readonly [id: number, isThere: boolean])[] = []
  const again: number[] = []
  const reads: number[] = []
  const moments = new DueMoments({
    shell: {
      missingTopics: new Map(),
      refuses: () => false,
      shares: { isCongested: () => false },
      recordFor: (id) => references.get(id) ?? null,
    },
    access: OPEN_ACCESS,
    lookups: {
      find: async (source, offsets) => {
        reads.push(offsets.length)
        return find(source, offsets)
      },
      configOf: () => ({ isCounted: false, delayedTarget: null }),
      passBarrier: async () => true,
      makeTopic: () => {},
    },
    submit: async (command) => {
      if (command.kind === 'due')
        for (const id of command.ids) told.push([id, command.records!.get(id) !== null])
      return true
    },
    again: (id) => again.push(id),
    environment,
  })
  const tell = async (source: PartitionId, ...ids: number[]) => {
    for (const id of ids) references.set(id, { source, offset: id, topicId: source.topicId })
    const isTaken = moments.tell(ids)
    await settled()
    return isTaken
  }
  return { environment, references, told, again, reads, tell }
}

function found(
  source: PartitionId,
  offsets: readonly number[],
  endOffset = offsets.at(-1)! + 1,
): FoundRecords {
  const records = offsets
    .filter((offset) => offset < endOffset)
    .map((offset): SourceRecord => {
      return { source, topic: 'any', offset, timestamp: 0, key: null, value: null, headers: [] }
    })
  return { records, endOffset }
}

it('moments are told in their order, with records that were read in the order of the offsets', async () => {
  const { told, tell } = rig((source, offsets) => {
    expect([...offsets].sort((one, other) => one - other)).toEqual(offsets)
    return found(source, offsets)
  })
  await tell(NEAR, 7, 3, 9)
  expect(told).toEqual([7, 3, 9].map((id) => [id, true]))
})

it('a source that can not be read holds up no other, and is read later', async () => {
  let isAway = true
  const { environment, told, tell } = rig((source, offsets) =>
    source === FAR && isAway ? null : found(source, offsets),
  )
  await tell(FAR, 1)
  await tell(NEAR, 2)
  expect(told).toEqual([[2, true]])
  isAway = false
  await until(() => told.length === 2, { environment })
  expect(told).toEqual([
    [2, true],
    [1, true],
  ])
})

it('a source that can not be read holds up no other, however much waits for it, and that is told later', async () => {
  const { environment, told, again, tell } = rig((source, offsets) =>
    source === FAR ? null : found(source, offsets),
  )
  for (let first = 0; first < 30_000; first += 1_000) {
    expect(await tell(FAR, ...Array.from({ length: 1_000 }, (_, index) => first + index))).toBe(true)
    environment.advance(100)
  }
  expect(await tell(NEAR, 30_000)).toBe(true)
  expect(told).toEqual([[30_000, true]])
  expect(again).toEqual(Array.from({ length: 29_900 }, (_, index) => 100 + index))
})

it('records that have no room together are read in smaller parts', async () => {
  const { told, reads, tell } = rig((source, offsets) =>
    found(source, offsets, offsets[2] ?? offsets.at(-1)! + 1),
  )
  const ids = Array.from({ length: 10 }, (_, id) => id)
  await tell(NEAR, ...ids)
  expect(told.map(([id]) => id)).toEqual(ids)
  expect(reads.at(-1)).toBeLessThan(3)
})

it('a record that is gone is told as gone, but not one that the machine has elsewhere by now', async () => {
  const { references, told, again, tell } = rig((source, offsets) => {
    references.set(2, { source: FAR, offset: 40, topicId: NEAR.topicId })
    return { ...found(source, offsets), records: [] }
  })
  await tell(NEAR, 1, 2)
  expect([told, again]).toEqual([[[1, false]], [2]])
})
