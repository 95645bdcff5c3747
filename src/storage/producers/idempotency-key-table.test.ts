import { expect, it } from 'vitest'
import { compact } from '../../../test/support/fixtures/compaction.ts'
import { openTestLog, snapshotFile } from '../../../test/support/fixtures/storage.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { KEY_RETENTION_MS } from '../../base/key-retention.ts'
import { runSteps, TimeSlice } from '../../base/time-slice.ts'
import { stampBatch } from '../../protocol/record-batch.ts'
import { KEY_HASHES_PER_TAG, KEYED_PRODUCER_ID_MIN } from '../../protocol/record-batch-key.ts'
import { encodeBatch } from '../../protocol/records.ts'
import { walkHeadersAndVerifiedMarkers } from '../log/batch-header-scan.ts'
import { replayBatches } from '../log/log-replay.ts'
import { ProducerStateManager } from './producer-state-manager.ts'

const START_MS = 1_700_000_000_000
const INDEXES = Array.from({ length: 3_000 }, (_, index) => index)

/** Scatters the keys over two users. Three keys share each producer ID. */
function keyOf(index: number): [producerId: number, epoch: number] {
  const hash = (Math.floor(index / 3) * 7_919) % 1_000
  return [KEYED_PRODUCER_ID_MIN + (hash % 2) * KEY_HASHES_PER_TAG + hash, 32_767 - (index % 3)]
}

const entryOf = (index: number) => ({
  baseSequence: 2 ** 31 - 1 - index,
  baseOffset: index,
  timeMs: START_MS + index,
})

/** Returns a batch whose record has a timestamp from 1970. */
function batchOf(index: number): Buffer {
  const [producerId, producerEpoch] = keyOf(index)
  const { baseSequence, timeMs } = entryOf(index)
  const records = [{ key: Buffer.from('k'), value: Buffer.from('v'), timestamp: 1 }]
  return encodeBatch({
    baseOffset: index,
    producerId,
    producerEpoch,
    baseSequence,
    baseTimestamp: timeMs,
    records,
  })
}

function filledState(expiryMs = () => START_MS): ProducerStateManager {
  const state = new ProducerStateManager({ producersMax: 10, expiryMs })
  for (const index of INDEXES) state.append(batchOf(index), 0)
  return state
}

const findAll = ({ keys }: ProducerStateManager) => INDEXES.map((index) => keys.find(...keyOf(index)))

it('keeps keys apart from the producers, their limit and their expiry', () => {
  const state = filledState()
  state.expire(START_MS, 1)
  expect(findAll(state)).toEqual(INDEXES.map(entryOf))
  expect([state.count, state.isEmpty]).toEqual([0, false])
  expect(Object.fromEntries(state.keys.countsByTag)).toEqual({ 0: 1_500, 1: 1_500 })
})

it("frees a key 24 hours after the broker's time of the write, and does not replay it", () => {
  let nowMs = START_MS
  const state = filledState(() => nowMs)
  nowMs += KEY_RETENTION_MS + 2_699
  const expected = INDEXES.map((index) => (index < 2_700 ? null : entryOf(index)))
  expect(findAll(state)).toEqual(expected)
  runSteps(state.keys.removeExpired())
  expect(findAll(state)).toEqual(expected)
  expect(state.keys.blocks).toHaveLength(2)
  expect(state.keys.countsByTag).toEqual(filledState(() => nowMs).keys.countsByTag)
  nowMs += 300
  runSteps(state.keys.removeExpired())
  expect([state.isEmpty, state.keys.countsByTag.size]).toEqual([true, 0])
})

it('restores the keys as they were when a snapshot was taken', async () => {
  let nowMs = START_MS
  const state = filledState(() => nowMs)
  const snapshot = state.takeSnapshot()
  for (const index of INDEXES.slice(0, 5)) state.keys.set(...keyOf(index), entryOf(9_000))
  nowMs += KEY_RETENTION_MS + 1_000
  runSteps(state.keys.removeExpired())
  expect(state.keys.find(...keyOf(0))).toEqual(entryOf(9_000))
  const restored = new ProducerStateManager()
  const file = await snapshotFile(snapshot)
  expect(file).toHaveLength(snapshot.bytes)
  expect(await restored.load(file, INDEXES.length, new TimeSlice(new ManualEnvironment()))).toBeNull()
  expect(findAll(restored)).toEqual(INDEXES.map(entryOf))
})

it('rebuilds the keys from a log whose records compaction has removed', async () => {
  const state = new ProducerStateManager()
  const config = { segmentBytesMax: 400, indexIntervalBytes: 100, hasDeletePolicy: false }
  const { log, directory } = await openTestLog({ config })
  const indexes = INDEXES.slice(0, 20)
  for (const index of indexes) {
    const batch = batchOf(index)
    stampBatch(batch, 0, index, log.marks.last().term)
    log.append(batch)
    state.append(batch, 0)
  }
  await log.flushAll()
  log.highWatermark = log.endOffset
  const { sizeBytes } = log
  await compact(log, state)
  expect(log.sizeBytes).toBeLessThan(sizeBytes)
  const rebuilt = new ProducerStateManager()
  await replayBatches(
    log.batches,
    0,
    log.endOffset,
    (batch, at) => void rebuilt.append(batch, at),
    walkHeadersAndVerifiedMarkers,
  )
  expect(findAll(rebuilt).slice(0, 20)).toEqual(indexes.map(entryOf))
  await directory.close()
})
