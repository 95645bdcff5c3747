import { describe, expect, it } from 'vitest'
import { checkDeliveries, type DeliveredRecord, type DueRecord } from './checker.ts'
import { runsOf } from './expected-schedule-runs.ts'

const DUE: readonly DueRecord[] = [
  { name: 'a', dueMs: 1_000, isRequired: true },
  { name: 'b', dueMs: 2_000, isRequired: true },
  { name: 'unsure', dueMs: 3_000, isRequired: false },
]

function delivery(
  name: string,
  scheduledForMs: number,
  overrides: Partial<DeliveredRecord> = {},
): DeliveredRecord {
  return { name, scheduledForMs, firedAtMs: scheduledForMs, timestampMs: scheduledForMs + 1, ...overrides }
}

const A = delivery('a', 1_000)
const B = delivery('b', 2_000)

function violationsOf(...delivered: DeliveredRecord[]): string[] {
  return checkDeliveries(DUE, delivered).map(({ rule, detail }) => `${rule} ${detail.split(/[ ,]/)[0]}`)
}

describe('checkDeliveries', () => {
  it('accepts one delivery of each record, in any order', () => {
    expect(violationsOf(B, A)).toEqual([])
  })

  it('allows at most one delivery of an unacknowledged record', () => {
    const unsure = delivery('unsure', 3_000)
    expect(violationsOf(A, B, unsure)).toEqual([])
    expect(violationsOf(A, B, unsure, unsure)).toEqual(['duplicate unsure'])
  })

  it('detects a missing record', () => {
    expect(violationsOf(A)).toEqual(['missing b'])
  })

  it('detects a duplicate delivery', () => {
    expect(violationsOf(A, B, A)).toEqual(['duplicate a'])
  })

  it('detects an early delivery by its header or timestamp', () => {
    expect(violationsOf(A, delivery('b', 2_000, { firedAtMs: 1_999 }))).toEqual(['early b'])
    expect(violationsOf(A, delivery('b', 2_000, { timestampMs: 1_999 }))).toEqual(['early b'])
  })

  it('detects a wrong scheduled time', () => {
    expect(violationsOf(A, delivery('b', 2_001))).toEqual(['wrong-time b'])
  })

  it('detects a record that was never scheduled', () => {
    expect(violationsOf(A, B, delivery('c', 1_000))).toEqual(['phantom c'])
  })
})

describe('runsOf', () => {
  it('requires the runs of a schedule, except during its creation, its deletion or clock skew', () => {
    const lifetime = {
      id: 's',
      periodMs: 1_000,
      putMs: 900,
      createdMs: 2_500,
      nextMs: 5_000,
      deletedMs: 6_000,
    }
    expect([...runsOf(lifetime)].map(({ dueMs, isRequired }) => [dueMs, isRequired])).toEqual([
      [1_000, false],
      [2_000, false],
      [3_000, true],
      [4_000, true],
      [5_000, false],
      [6_000, false],
    ])
    expect([...runsOf(lifetime)][0]!.name).toBe('s@1970-01-01T00:00:01.000Z')
    const skewed = [...runsOf(lifetime, 2_000)]
    expect(skewed.map(({ dueMs }) => dueMs)).toEqual([-1, 0, 1, 2, 3, 4, 5, 6, 7, 8].map((s) => s * 1_000))
    expect(skewed.some(({ isRequired }) => isRequired)).toBe(false)
  })
})
