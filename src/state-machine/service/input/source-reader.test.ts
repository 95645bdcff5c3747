import { expect, test } from 'vitest'
import { recordingLogger } from '../../../../test/support/fakes/recording-logger.ts'
import { yieldingEnvironment } from '../../../../test/support/fakes/yielding-environment.ts'
import { deferred } from '../../../../test/support/runtime/wait.ts'
import { type Environment, ManualEnvironment } from '../../../base/environment.ts'
import { silentLogger } from '../../../base/logger.ts'
import type { Uuid } from '../../../base/uuid.ts'
import { encodeBatch, RecordCursor, type RecordInput } from '../../../protocol/records.ts'
import type { Rejection } from '../../state-machine.ts'
import type { SourceSlice } from './inbox.ts'
import type { SourceDigest } from './source-digest.ts'
import { type ConsumeResult, SourceReader } from './source-reader.ts'

const SOURCE = { topicId: 'source-topic-id!' as Uuid, partition: 0 }

const RECORD: RecordInput = { timestamp: 0, key: null, value: null }

/**
 * Creates a reader for a source with records from `startOffset` to `endOffset`, and two state machines at
 * position 0. Each read returns at most `sliceLength` offsets.
 */
function createFixture<Clock extends Environment = ManualEnvironment>(
  startOffset: number,
  endOffset: number,
  {
    environment = new ManualEnvironment() as unknown as Clock,
    logger = silentLogger,
    createDigest = (_isFine: boolean): SourceDigest => ({ add: () => true, partOf: () => null }),
    sliceLength = Number.POSITIVE_INFINITY,
    rejected = 'unavailable' as Rejection,
  } = {},
) {
  const rejections = [0, 0]
  const positions = [0, 0]
  /** Each state machine responds only after its promise has resolved. */
  const stalls: (Promise<void> | undefined)[] = []
  const consumed: SourceSlice[] = []
  /** Results to return for the next slices instead of consuming them. */
  const stubbedResults: ConsumeResult[] = []
  let onMore = () => {}
  let lastStableOffset = endOffset
  const reader = new SourceReader({
    source: {
      id: SOURCE,
      startOffset,
      get lastStableOffset() {
        return lastStableOffset
      },
      visit: async (offset, visitor) => {
        const endOffset = Math.min(lastStableOffset, offset + sliceLength)
        for (let at = Math.max(offset, startOffset); at < endOffset; at++) {
          const cursor = new RecordCursor(encodeBatch({ baseOffset: at, records: [RECORD] }))
          if (cursor.next() && !visitor(cursor)) return at
        }
        return endOffset
      },
      onReadable: (callback) => {
        onMore = callback
        return () => {}
      },
    },
    consumers: {
      partitionCount: 2,
      positionOf: async (partition) => {
        await stalls[partition]
        return { source: SOURCE, offset: positions[partition]!, missed: 0 }
      },
      consume: async (partition, slice) => {
        await stalls[partition]
        if (rejections[partition]! > 0) {
          rejections[partition]!--
          return { rejected }
        }
        const result = stubbedResults.shift()
        if (result !== undefined) return result
        consumed.push(slice)
        positions[partition] = slice.endOffset
        return { source: SOURCE, offset: slice.endOffset, missed: 0 }
      },
    },
    createDigest,
    environment,
    logger,
  })
  const write = () => {
    lastStableOffset++
    onMore()
  }
  return { environment, reader, rejections, positions, stalls, consumed, stubbedResults, write }
}

async function advance(environment: ManualEnvironment, ms: number): Promise<void> {
  for (let elapsedMs = 0; elapsedMs < ms; elapsedMs += 50) {
    await new Promise((resolve) => setImmediate(resolve))
    environment.advance(50)
  }
}

test('retries all state machines that were unavailable at different times', async () => {
  const { environment, reader, rejections, positions, write } = createFixture(0, 5)
  rejections[0] = 1
  reader.start()
  await advance(environment, 100)
  rejections[1] = 1
  write()
  await advance(environment, 1_000)
  expect(positions).toEqual([6, 6])
  await advance(environment, 11_000)
  expect(environment.pendingTimers).toBe(0)
})

test.each(['its position', 'a slice'])(
  'continues with the other state machines while one does not respond to a request for %s',
  async (request) => {
    const { environment, reader, positions, stalls, write } = createFixture(0, 5, { sliceLength: 1 })
    const stall = deferred<void>()
    if (request === 'its position') stalls[0] = stall.promise
    reader.start()
    await advance(environment, 100)
    stalls[0] = stall.promise
    write()
    await advance(environment, 100)
    write()
    await advance(environment, 1_500)
    expect(positions[1]).toBe(7)
    stall.resolve()
    await advance(environment, 500)
    expect(positions).toEqual([7, 7])
  },
)

test('delivers again without new records if a failover moved a position back', async () => {
  const { environment, reader, positions } = createFixture(0, 5)
  reader.start()
  await advance(environment, 1_000)
  positions[1] = 2
  await advance(environment, 10_000)
  expect(positions).toEqual([5, 5])
})

test('backs off from an overloaded state machine and resumes within seconds of its recovery', async () => {
  const { environment, reader, rejections, positions } = createFixture(0, 5, { rejected: 'overloaded' })
  rejections[0] = 1_000
  reader.start()
  await advance(environment, 60_000)
  expect(1_000 - rejections[0]).toBeLessThan(20)
  expect(positions).toEqual([0, 5])
  rejections[0] = 0
  await advance(environment, 5_500)
  expect(positions).toEqual([5, 5])
})

test('notifies state machines of missed records even if the source is now empty', async () => {
  const { environment, reader, consumed } = createFixture(5, 5)
  reader.start()
  await advance(environment, 100)
  expect(consumed.map(({ fromOffset, endOffset }) => [fromOffset, endOffset])).toEqual([
    [5, 5],
    [5, 5],
  ])
})

test('logs once and retries if adding a record to a digest throws', async () => {
  const { logger, lines } = recordingLogger('error')
  let isBroken = true
  const add = () => {
    if (isBroken) throw new TypeError('no such key')
    return true
  }
  const createDigest = () => ({ add, partOf: () => null })
  const { environment, reader, positions } = createFixture(0, 5, { logger, createDigest })
  reader.start()
  await advance(environment, 2_000)
  expect(lines).toEqual([expect.stringContaining('no such key')])
  isBroken = false
  await advance(environment, 1_000)
  expect(positions).toEqual([5, 5])
})

test('yields to the event loop while reading a long source', async () => {
  const environment = yieldingEnvironment()
  const { setTimer } = environment
  // Timeouts must not count as turns.
  environment.setTimer = (delayMs, callback) =>
    delayMs < 1_000 ? setTimer(delayMs, callback) : { cancel() {} }
  const { reader, positions } = createFixture(0, 50, { environment, sliceLength: 1 })
  reader.start()
  await new Promise((resolve) => setImmediate(resolve))
  expect(positions).toEqual([50, 50])
  expect(environment.turns).toBeGreaterThanOrEqual(50)
})

test('ends a digest at the position of a state machine that is ahead, and builds a finer one on request', async () => {
  const digests: { readonly isFine: boolean; count: number }[] = []
  const createDigest = (isFine: boolean) => {
    const digest = { isFine, count: 0 }
    digests.push(digest)
    return {
      add: () => ++digest.count <= 3,
      partOf: () => digest,
    }
  }
  const { environment, reader, positions, consumed, stubbedResults } = createFixture(0, 8, { createDigest })
  positions[1] = 2
  stubbedResults.push('too-coarse')
  reader.start()
  await advance(environment, 100)
  expect(positions).toEqual([8, 8])
  expect(consumed.map(({ fromOffset, endOffset }) => [fromOffset, endOffset])).toEqual([
    [0, 2],
    [2, 5],
    [2, 5],
    [5, 8],
    [5, 8],
  ])
  expect(digests.map(({ isFine }) => isFine)).toEqual([false, true, false, false])
})

test('readUntil brings every state machine exactly to the given offset', async () => {
  const counted: number[] = []
  const createDigest = () => ({
    add: (record: RecordCursor) => counted.push(record.offset) > 0,
    partOf: () => null,
  })
  const { environment, reader, rejections, positions, write } = createFixture(0, 5, { createDigest })
  let doneCount = 0
  rejections[1] = 1
  reader.start()
  reader.readUntil(6, () => {
    doneCount++
    reader.close()
  })
  await advance(environment, 1_000)
  expect([positions, doneCount]).toEqual([[5, 5], 0])
  rejections[1] = 1
  for (let more = 0; more < 3; more++) write()
  await advance(environment, 100)
  expect([positions, doneCount]).toEqual([[6, 5], 0])
  await advance(environment, 1_000)
  expect([positions, doneCount]).toEqual([[6, 6], 1])
  expect(Math.max(...counted)).toBe(5)
})
