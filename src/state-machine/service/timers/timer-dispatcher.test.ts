import { expect, it } from 'vitest'
import { settled, until } from '../../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../../base/environment.ts'
import type { Uuid } from '../../../base/uuid.ts'
import type { FoundRecords } from '../input/source-topics.ts'
import { UNRESTRICTED_ACCESS } from '../service-access.ts'
import type { PartitionId, RecordReference, SourceRecord } from '../service-machine.ts'
import { TimerDispatcher } from './timer-dispatcher.ts'

const HEALTHY_SOURCE: PartitionId = { topicId: 'topic that is up ' as Uuid, partition: 0 }
const FAILING_SOURCE: PartitionId = { topicId: 'topic that sleeps' as Uuid, partition: 0 }

/** Creates a dispatcher in which each timer refers to the source record whose offset equals the timer ID. */
function createFixture(find: (source: PartitionId, offsets: readonly number[]) => FoundRecords | null) {
  const environment = new ManualEnvironment()
  const references = new Map<number, RecordReference>()
  const dispatched: (readonly [id: number, isThere: boolean])[] = []
  const rescheduled: number[] = []
  const reads: number[] = []
  const access = { ...UNRESTRICTED_ACCESS }
  const dispatcher = new TimerDispatcher({
    adapter: {
      missingTopics: new Map(),
      isOverloaded: () => false,
      quotas: { isCongested: () => false },
      recordFor: (id) => references.get(id) ?? null,
    },
    access,
    lookups: {
      find: async (source, offsets) => {
        reads.push(offsets.length)
        return find(source, offsets)
      },
      configOf: () => ({ sourceValues: {} }),
      passBarrier: async () => true,
      createTopic: () => {},
    },
    submit: async (command) => {
      if (command.kind === 'due')
        for (const id of command.ids) dispatched.push([id, command.records!.get(id) !== null])
      return true
    },
    reschedule: (id) => rescheduled.push(id),
    environment,
  })
  const dispatch = async (source: PartitionId, ...ids: number[]) => {
    for (const id of ids) references.set(id, { source, offset: id, topicId: source.topicId })
    const isAccepted = dispatcher.dispatch(ids)
    await settled()
    return isAccepted
  }
  return { access, environment, references, dispatched, rescheduled, reads, dispatch }
}

function foundRecords(
  source: PartitionId,
  offsets: readonly number[],
  endOffset = offsets.at(-1)! + 1,
): FoundRecords {
  const records = offsets
    .filter((offset) => offset < endOffset)
    .map((offset): SourceRecord => {
      return {
        source,
        topic: 'any',
        offset,
        leaderEpoch: 1,
        timestamp: 0,
        key: null,
        value: null,
        headers: [],
      }
    })
  return { records, endOffset }
}

it('reads records in offset order and dispatches timers in their original order', async () => {
  const { dispatched, dispatch } = createFixture((source, offsets) => {
    expect([...offsets].sort((a, b) => a - b)).toEqual(offsets)
    return foundRecords(source, offsets)
  })
  await dispatch(HEALTHY_SOURCE, 7, 3, 9)
  expect(dispatched).toEqual([7, 3, 9].map((id) => [id, true]))
})

it('retries an unreadable source without blocking other sources', async () => {
  let isUnavailable = true
  const { environment, dispatched, dispatch } = createFixture((source, offsets) =>
    source === FAILING_SOURCE && isUnavailable ? null : foundRecords(source, offsets),
  )
  await dispatch(FAILING_SOURCE, 1)
  await dispatch(HEALTHY_SOURCE, 2)
  expect(dispatched).toEqual([[2, true]])
  isUnavailable = false
  await until(() => dispatched.length === 2, { environment })
  expect(dispatched).toEqual([
    [2, true],
    [1, true],
  ])
})

it('reschedules the excess timers of an unreadable source so that its backlog blocks no other source', async () => {
  const { environment, dispatched, rescheduled, dispatch } = createFixture((source, offsets) =>
    source === FAILING_SOURCE ? null : foundRecords(source, offsets),
  )
  for (let first = 0; first < 30_000; first += 1_000) {
    expect(
      await dispatch(FAILING_SOURCE, ...Array.from({ length: 1_000 }, (_, index) => first + index)),
    ).toBe(true)
    environment.advance(100)
  }
  expect(await dispatch(HEALTHY_SOURCE, 30_000)).toBe(true)
  expect(dispatched).toEqual([[30_000, true]])
  expect(rescheduled).toEqual(Array.from({ length: 29_900 }, (_, index) => 100 + index))
})

it('uses smaller reads if the records do not fit in one', async () => {
  const { dispatched, reads, dispatch } = createFixture((source, offsets) =>
    foundRecords(source, offsets, offsets[2] ?? offsets.at(-1)! + 1),
  )
  const ids = Array.from({ length: 10 }, (_, id) => id)
  await dispatch(HEALTHY_SOURCE, ...ids)
  expect(dispatched.map(([id]) => id)).toEqual(ids)
  expect(reads.at(-1)).toBeLessThan(3)
})

it('reports a deleted record as missing, but reschedules the timer if its record has moved', async () => {
  const { references, dispatched, rescheduled, dispatch } = createFixture((source, offsets) => {
    references.set(2, { source: FAILING_SOURCE, offset: 40, topicId: HEALTHY_SOURCE.topicId })
    return { ...foundRecords(source, offsets), records: [] }
  })
  await dispatch(HEALTHY_SOURCE, 1, 2)
  expect([dispatched, rescheduled]).toEqual([[[1, false]], [2]])
})

it('reschedules a timer if the owner loses a permission while its record is read', async () => {
  const { access, dispatched, rescheduled, dispatch } = createFixture((source, offsets) => {
    access.sourceDenial = () => 'revoked'
    return foundRecords(source, offsets)
  })
  await dispatch(HEALTHY_SOURCE, 1)
  expect([dispatched, rescheduled]).toEqual([[], [1]])
})
