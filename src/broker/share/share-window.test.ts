import { expect, it } from 'vitest'
import { staticGroupSettings } from '../options/group-settings.ts'
import { ACKNOWLEDGE_TYPE } from './acknowledgements.ts'
import { type AcquireRequest, type LogBatch, ShareWindow, WINDOW_OFFSETS_MAX } from './share-window.ts'
import { STORED_STATE, type StateRun } from './state/share-state-store.ts'
import { skipDeadLetters } from './state/state-runs.ts'

const { accept, release, reject, renew } = ACKNOWLEDGE_TYPE

/** Creates a window over a log whose batches have the given sizes, and optionally kinds. */
function setUp(sizes: (number | [number, LogBatch['kind']])[], configs = {}, stored: StateRun[] = []) {
  const { share } = staticGroupSettings({}, configs)('group')
  const window = new ShareWindow(0, stored, () => share)
  let endOffset = 0
  const log = sizes.map((entry): LogBatch => {
    const [size, kind] = typeof entry === 'number' ? [entry, 'records' as const] : entry
    endOffset += size
    return { baseOffset: endOffset - size, endOffset, kind, byteLength: 100 }
  })
  return {
    window,
    store: () => window.confirmStored(skipDeadLetters(window.takeChanges())),
    acknowledge: (firstOffset: number, lastOffset: number, ...acknowledgeTypes: number[]) =>
      window.acknowledge('a', [{ firstOffset, lastOffset, acknowledgeTypes }], 1000),
    /** Returns the acquired ranges as `first-last#count`. */
    acquire(overrides: Partial<AcquireRequest> = {}): string {
      const request = { owner: 'a', recordsMax: 500, batchSize: 500, isRecordLimit: false, ...overrides }
      const range = window.nextRange(request.recordsMax, endOffset)
      if (range === null) return ''
      const batches = log.filter(
        (batch) => batch.endOffset > range.baseOffset && batch.baseOffset < range.endOffset,
      )
      const acquired = window.acquire(batches, request, 0)
      return acquired
        .map((range) => `${range.firstOffset}-${range.lastOffset}#${range.deliveryCount}`)
        .join(' ')
    },
  }
}

it('rounds MaxRecords and BatchSize up to a batch, except in record_limit mode', () => {
  const { acquire } = setUp([5, 5, 5, 5, 5])
  expect(acquire({ recordsMax: 17, batchSize: 7 })).toBe('0-9#1 10-19#1')
  expect(acquire({ recordsMax: 2, isRecordLimit: true })).toBe('20-21#1')
  expect(acquire()).toBe('22-24#1')
})

it('applies all acknowledgements or none, and ignores those below the start offset', () => {
  const { window, acquire, acknowledge, store } = setUp([5, 5])
  expect(acknowledge(0, 0, accept)).toBe('not-acquired')
  acquire({ recordsMax: 1 })
  acquire({ owner: 'b' })
  expect([acknowledge(0, 5, accept), acknowledge(0, 10, accept)]).toEqual(['not-acquired', 'beyond-window'])
  expect(acknowledge(0, 2, accept, release, reject)).toBe('applied')
  expect([acknowledge(0, 0, accept), acquire(), window.startOffset]).toEqual(['not-acquired', '', 0])
  store()
  expect([acknowledge(0, 0, accept), acquire(), window.startOffset]).toEqual(['applied', '1-1#2', 1])
})

it('stays full behind one open record, and frees finished records before they are stored', () => {
  const { acquire, acknowledge, store } = setUp([60, 60, 60], { 'share.partition.max.record.locks': '100' })
  expect(acquire()).toBe('0-119#1')
  acknowledge(1, 119, accept)
  store()
  expect(acquire()).toBe('')
  acknowledge(0, 0, accept)
  expect(acquire()).toBe('120-179#1')
})

it('delivers only a part of a batch that exceeds the largest window', () => {
  expect(setUp([1_000_000]).acquire()).toBe(`0-${WINDOW_OFFSETS_MAX - 1}#1`)
})

it('isolates failing records in the same portions as Kafka 4.3', () => {
  const { window, acquire, store } = setUp([8])
  const portions = Array.from({ length: 13 }, () => {
    const portion = acquire()
    window.releaseAll('a', 0)
    store()
    return portion
  })
  expect(portions.join(' ')).toBe(
    '0-7#1 0-7#2 0-7#3 0-3#4 0-0#5 1-1#5 2-2#5 3-3#5 4-7#4 4-4#5 5-5#5 6-6#5 7-7#5',
  )
  expect(window.startOffset).toBe(8)
})

it('adds no new records to a delivery of failing records', () => {
  const { acquire, acknowledge, store } = setUp([8, 8])
  acquire({ recordsMax: 1 })
  acknowledge(1, 7, accept)
  store()
  const portions = [1, 1, 500].map((recordsMax) => {
    acknowledge(0, 0, release)
    store()
    return acquire({ recordsMax })
  })
  expect(portions).toEqual(['0-0#2', '0-0#3', '0-0#4'])
})

it('expires only the locks that were not renewed', () => {
  const { window, acquire, acknowledge, store } = setUp([2])
  acquire()
  acknowledge(0, 0, renew)
  expect([window.takeChanges(), window.expire(29_999), window.expire(30_000)]).toEqual([[], 0, 1])
  store()
  expect([window.nextDeadlineMs, acquire()]).toEqual([31_000, '1-1#2'])
})

it('doubles the redelivery backoff up to its maximum', () => {
  const configs = { 'share.redelivery.backoff.ms': '100', 'share.redelivery.backoff.max.ms': '300' }
  const { window, acquire, acknowledge, store } = setUp([1], configs)
  for (const [index, dueMs] of [1100, 1200, 1300, 1300].entries()) {
    expect(acquire()).toBe(`0-0#${index + 1}`)
    acknowledge(0, 0, release)
    store()
    expect([acquire(), window.nextDeadlineMs]).toEqual(['', dueMs])
    window.expire(dueMs)
  }
})

it('archives long gaps, aborted batches and lone markers', () => {
  const { window, acquire, store } = setUp([[1, 'marker'], [1e9, 'gap'], 2, [1, 'marker'], [2, 'aborted'], 1])
  expect(acquire()).toBe('')
  store()
  expect(window.startOffset).toBe(1e9 + 1)
  expect(acquire()).toBe('1000000001-1000000003#1 1000000006-1000000006#1')
})

it('delivers the holes in stored state, from the log start offset on', () => {
  const { archived, available } = STORED_STATE
  const { window, acquire } = setUp([10], {}, [
    [3, 4, archived, 1],
    [7, 7, available, 2],
  ])
  window.advanceStartTo(1)
  expect(acquire()).toBe('1-2#1 5-6#1 7-7#3 8-9#1')
})
