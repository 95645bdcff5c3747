import { describe, expect, it } from 'vitest'
import { PartitionHistory } from './partition-history.ts'

const history = (): PartitionHistory => {
  const created = new PartitionHistory('data-0')
  created.acknowledged(0, 'p:0')
  created.acknowledged(1, 'p:1')
  return created
}
const RECORDS = [
  { offset: 0, value: 'p:0' },
  { offset: 1, value: 'p:1' },
]

describe('PartitionHistory', () => {
  it('accepts a history in which all acknowledged records are read at their offsets', () => {
    const valid = history()
    valid.read(0, 2, RECORDS)
    valid.endReported(2, 2)
    valid.checkFinal(RECORDS, 2)
    expect(valid.endSeen).toBe(2)
  })

  it('detects a lost acknowledged record', () => {
    expect(() => history().checkFinal(RECORDS.slice(0, 1), 1)).toThrow('p:1 at 1 is no longer in the log')
  })

  it('detects lost records at the start of the log', () => {
    expect(() => history().checkFinal(RECORDS.slice(1), 2)).toThrow('p:0 at 0 is no longer in the log')
  })

  it('detects records that reappear after an acknowledged deletion', () => {
    const deleted = history()
    deleted.deletedBefore(1)
    deleted.deletionAcknowledged(1)
    deleted.checkFinal(RECORDS.slice(1), 2)
    expect(() => deleted.checkFinal(RECORDS, 2)).toThrow('records before 1 were deleted')
  })

  it('detects a record that disappears between two reads', () => {
    const read = new PartitionHistory('data-0')
    read.read(0, 2, RECORDS)
    expect(() => read.read(0, 2, RECORDS.slice(1))).toThrow('p:0 at 0 is no longer in the log')
  })

  it('detects two values at one offset', () => {
    expect(() => history().read(1, 2, [{ offset: 1, value: 'p:9' }])).toThrow('where p:1 was before')
  })

  it('detects a duplicate value', () => {
    expect(() => history().read(2, 3, [{ offset: 2, value: 'p:1' }])).toThrow('and at 1 before')
  })

  it('detects reordered records of one producer', () => {
    const other = new PartitionHistory('data-0')
    const records = [
      { offset: 0, value: 'p:1' },
      { offset: 1, value: 'p:0' },
    ]
    expect(() => other.checkFinal(records, 2)).toThrow('p:0 at 1 comes after p:1')
  })

  it('detects a decreasing end offset and an unexpected out-of-range error', () => {
    expect(() => history().endReported(1, 2)).toThrow('the end went back from 2 to 1')
    expect(() => history().outOfRange(1)).toThrow('out of range')
  })

  it('detects two leaders in one epoch', () => {
    const leaders = history()
    leaders.leaderReported(3, 1)
    leaders.leaderReported(4, 2)
    expect(() => leaders.leaderReported(3, 2)).toThrow('two leaders of epoch 3')
  })

  it('does not report deleted records as lost', () => {
    const deleted = history()
    deleted.deletedBefore(1)
    deleted.checkFinal(RECORDS.slice(1), 2)
    expect([deleted.isDeleted('p:0'), deleted.isDeleted('p:1')]).toEqual([true, false])
  })
})
