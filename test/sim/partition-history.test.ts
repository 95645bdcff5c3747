import { describe, expect, it } from 'vitest'
import { PartitionHistory } from './partition-history.ts'

const history = (): PartitionHistory => {
  const made = new PartitionHistory('data-0')
  made.acknowledged(0, 'p:0')
  made.acknowledged(1, 'p:1')
  return made
}
const RECORDS = [
  { offset: 0, value: 'p:0' },
  { offset: 1, value: 'p:1' },
]

describe('the history of a partition', () => {
  it('is right where all that was acknowledged is read, at its place', () => {
    const right = history()
    right.read(0, 2, RECORDS)
    right.ended(2, 2)
    right.finished(RECORDS, 2)
    expect(right.endSeen).toBe(2)
  })

  it('finds a record that was acknowledged and is gone', () => {
    expect(() => history().finished(RECORDS.slice(0, 1), 1)).toThrow('p:1 at 1 is not there any more')
  })

  it('finds lost records at the start of the log', () => {
    expect(() => history().finished(RECORDS.slice(1), 2)).toThrow('p:0 at 0 is not there any more')
  })

  it('finds records that return after their deletion was acknowledged', () => {
    const deleted = history()
    deleted.deletedBefore(1)
    deleted.deletionAcknowledged(1)
    deleted.finished(RECORDS.slice(1), 2)
    expect(() => deleted.finished(RECORDS, 2)).toThrow('records before 1 were deleted')
  })

  it('finds a record that somebody has read and another one has not', () => {
    const read = new PartitionHistory('data-0')
    read.read(0, 2, RECORDS)
    expect(() => read.read(0, 2, RECORDS.slice(1))).toThrow('p:0 at 0 is not there any more')
  })

  it('finds two values of one offset', () => {
    expect(() => history().read(1, 2, [{ offset: 1, value: 'p:9' }])).toThrow('where p:1 was before')
  })

  it('finds a value that is there twice', () => {
    expect(() => history().read(2, 3, [{ offset: 2, value: 'p:1' }])).toThrow('and at 1 before')
  })

  it('finds records of a producer that have changed places', () => {
    const other = new PartitionHistory('data-0')
    const records = [
      { offset: 0, value: 'p:1' },
      { offset: 1, value: 'p:0' },
    ]
    expect(() => other.finished(records, 2)).toThrow('p:0 at 1 comes behind p:1')
  })

  it('finds an end that has gone back, and a reader who is out of range', () => {
    expect(() => history().ended(1, 2)).toThrow('the end went back from 2 to 1')
    expect(() => history().outOfRange(1)).toThrow('out of range')
  })

  it('finds two leaders of one epoch', () => {
    const told = history()
    told.told(3, 1)
    told.told(4, 2)
    expect(() => told.told(3, 2)).toThrow('two leaders of epoch 3')
  })

  it('misses nothing that was deleted', () => {
    const deleted = history()
    deleted.deletedBefore(1)
    deleted.finished(RECORDS.slice(1), 2)
    expect([deleted.isDeleted('p:0'), deleted.isDeleted('p:1')]).toEqual([true, false])
  })
})
