import { Packr } from 'msgpackr'
import { expect, it } from 'vitest'
import { isBatchCrcValid, readBatchHeader } from '../../protocol/record-batch.ts'
import { decodeRecords, encodeBatch } from '../../protocol/records.ts'
import { upgradeBatch } from './upgrade-batch.ts'

const JOBS = '__millrace_jobs'
const packr = new Packr({ useRecords: false })

const batchOf = (...events: unknown[]) =>
  encodeBatch({
    baseOffset: 70,
    leaderEpoch: 3,
    records: events.map((event, timestamp) => ({ timestamp, key: null, value: packr.pack(event) })),
  })

function upgrade(topic: string, ...events: unknown[]) {
  const before = batchOf(...events)
  const after = upgradeBatch(topic, before)
  expect(isBatchCrcValid(after, 0)).toBe(true)
  expect(readBatchHeader(after, 0)).toEqual(readBatchHeader(before, 0))
  const positions = (batch: Buffer) =>
    decodeRecords(batch).map(({ offset, timestamp }) => [offset, timestamp])
  expect(positions(after)).toEqual(positions(before))
  return decodeRecords(after).map(({ value }) => packr.unpack(value!))
}

it('widens the rows of attempts, and separates equal messages of different error types', () => {
  // 12 old rows have the size of 11 new ones.
  const rows = Array.from({ length: 12 }, (_, type) =>
    Buffer.concat([Buffer.alloc(20, type), Buffer.alloc(2, 7)]),
  )
  const [{ attempts }, other] = upgrade(
    JOBS,
    { kind: 'jobs', attempts: Buffer.concat(rows) },
    { kind: 'texts' },
  )
  const widened = rows.map((_, index) => attempts.subarray(24 * index, 24 * index + 24))
  expect(widened.map((row) => row.subarray(0, 20))).toEqual(rows.map((row) => row.subarray(0, 20)))
  expect(new Set(widened.map((row) => row.readUInt32BE(20))).size).toBe(12)
  expect(other).toEqual({ kind: 'texts' })
})

it("keeps the meaning of a queue's settings, and the scope of its idempotency keys", () => {
  const saved = (settings: object) => ({ kind: 'queue-saved', queue: { settings } })
  const explicit = { retention_ms: 0, retention_jobs: 5, deduplication_window_ms: 0 }
  expect(upgrade(JOBS, saved({}), saved(explicit)).map(({ queue }) => queue)).toEqual([
    { settings: { deduplication_window_ms: 300_000 }, receiptScope: '' },
    { settings: { ...explicit, failed_retention_ms: 0, failed_retention_jobs: 5 }, receiptScope: '' },
  ])
})

it('sets the version of a metadata record, and drops the config mirror.upstream', () => {
  const link = ['mirror.link', 'east']
  const configs = [link, ['mirror.upstream', 'id']]
  const events = [{ configs }, { resource: 'topic', changes: configs }, { resource: 'access', configs }]
  expect(upgrade('__millrace_metadata', ...events.map((event) => [12, event, ['r']]))).toStrictEqual([
    [13, { configs: [link] }, ['r']],
    [13, { resource: 'topic', changes: [link] }, ['r']],
    [13, { resource: 'access', configs }, ['r']],
  ])
})

it('does not give a corrupt batch a valid CRC', () => {
  const batch = batchOf({ kind: 'queue-saved', queue: { settings: {} } })
  batch[batch.length - 5]! ^= 1
  expect(isBatchCrcValid(upgradeBatch(JOBS, batch), 0)).toBe(false)
})
