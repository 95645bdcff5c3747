import { describe, expect, it } from 'vitest'
import { yieldingEnvironment } from '../../../test/support/fakes/yielding-environment.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import type { Uuid } from '../../base/uuid.ts'
import type { Mark } from '../../raft/model/term-marks.ts'
import { applyJournalRecord, type JournalGroup, type JournalRecord } from './journal-record.ts'
import { decodeJournalSnapshot, JournalSnapshotEncoder } from './journal-snapshot.ts'
import { decodeSegmentSummary } from './segment-summary.ts'

const TOPIC = 't'.repeat(16) as Uuid
const REPLICA = 'r'.repeat(16) as Uuid
const SUMMARY = decodeSegmentSummary([1, 2, 3, 4, 5, 6, 7, 8, 9])

function mark(term: number, startOffset: number): Mark {
  return { term, minor: 0, startOffset, voters: ['1'], oldVoters: null }
}

function createRecord(ref: number): JournalRecord {
  const marks = [mark(0, 0)]
  const identity = { topicId: TOPIC, topic: 'topic', partition: ref, replicaId: REPLICA }
  return { type: 'create', ref, ...identity, term: 0, startOffset: 0, marks }
}

function createGroups(count: number): Map<number, JournalGroup> {
  const groups = new Map<number, JournalGroup>()
  for (let ref = 1; ref <= count; ref++) {
    applyJournalRecord(groups, createRecord(ref))
    applyJournalRecord(groups, {
      type: 'hard-state',
      ref,
      term: ref % 7,
      votedFor: ref % 2 === 0 ? '1' : null,
    })
    if (ref % 3 === 0)
      applyJournalRecord(groups, { type: 'mark', ref, mark: mark(9, ref), dropsEmpty: false })
    if (ref % 5 === 0)
      applyJournalRecord(groups, { type: 'claim', ref, position: { term: 9, minor: 0, offset: ref } })
    if (ref % 13 === 0) applyJournalRecord(groups, { type: 'segment', ref, baseOffset: 9, summary: SUMMARY })
    if (ref % 14 === 0) applyJournalRecord(groups, { type: 'snapshot', ref, offset: 9, crc: ref })
    if (ref % 11 === 0)
      applyJournalRecord(groups, { type: 'damage', ref, from: 3, claim: { term: 9, minor: 0, offset: ref } })
  }
  return groups
}

/** Converts Raft groups to sorted plain objects. */
function toComparable(groups: ReadonlyMap<number, JournalGroup>): unknown[] {
  return [...groups.values()]
    .map(({ marks, ...rest }) => ({ ...rest, marks: [...marks.list()] }))
    .sort((left, right) => left.ref - right.ref)
}

describe('JournalSnapshotEncoder', () => {
  it('round-trips any number of Raft groups', async () => {
    for (const count of [0, 1, 15, 16, 128, 129, 70_000]) {
      const groups = createGroups(count)
      const bytes = await new JournalSnapshotEncoder(groups, 77, count + 1).encode(
        new TimeSlice(yieldingEnvironment()),
      )
      const decoded = decodeJournalSnapshot(bytes)!
      expect([decoded.lsn, decoded.nextRef, decoded.groups.size]).toEqual([77, count + 1, count])
      if (count < 1000) expect(toComparable(decoded.groups)).toEqual(toComparable(groups))
    }
  })

  it('captures the initial state even if groups are changed, created or deleted during encoding', async () => {
    const count = 2000
    const groups = createGroups(count)
    const before = toComparable(groups)
    const snapshot = new JournalSnapshotEncoder(groups, 77, count + 1)
    const change = (record: JournalRecord): void => {
      snapshot.beforeChange(record.ref)
      applyJournalRecord(groups, record)
    }
    let yieldCount = 0
    const environment = yieldingEnvironment(() => {
      yieldCount++
      for (let at = 0; at < 40; at++) {
        const ref = 1 + ((yieldCount * 137 + at * 53) % count)
        change({ type: 'hard-state', ref, term: 100 + yieldCount, votedFor: null })
        change({ type: 'mark', ref, mark: mark(100 + yieldCount, 5000 + yieldCount), dropsEmpty: false })
        change({ type: 'delete', ref: 1 + ((yieldCount * 211 + at * 17) % count) })
      }
      change(createRecord(count + yieldCount))
      change({ type: 'hard-state', ref: count + yieldCount, term: 1, votedFor: '1' })
    })
    const bytes = await snapshot.encode(new TimeSlice(environment))
    expect(yieldCount).toBeGreaterThan(5)
    expect(groups.size).toBeLessThan(count)
    expect(toComparable(decodeJournalSnapshot(bytes)!.groups)).toEqual(before)
  })
})
