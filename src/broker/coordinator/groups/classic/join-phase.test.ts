import { describe, expect, test } from 'vitest'
import {
  churnAtRebalanceStart,
  createJoinPhase,
  extendJoinPhase,
  isJoinPhaseComplete,
  joinPhaseDueMs,
  NO_CHURN,
  withNewMember,
} from './join-phase.ts'

describe('adaptive rebalance delay', () => {
  test('does not delay the first member of an empty group', () => {
    const phase = createJoinPhase(true, true, null, 60_000, NO_CHURN, 1_000)
    expect(isJoinPhaseComplete(phase, true, 1_000)).toBe(true)
  })

  test('waits 250 ms for a member that was just assigned an ID', () => {
    const phase = createJoinPhase(true, true, null, 60_000, NO_CHURN, 1_000)
    expect(isJoinPhaseComplete(phase, false, 1_249)).toBe(false)
    expect(isJoinPhaseComplete(phase, false, 1_250)).toBe(true)
  })

  test('ends as soon as all members have joined if the group has no recent churn', () => {
    const churn = churnAtRebalanceStart({ generationStartMs: 1_000, level: 3 }, true, 4_000)
    expect(churn.level).toBe(0)
    const phase = createJoinPhase(false, true, null, 60_000, churn, 4_000)
    expect(isJoinPhaseComplete(phase, true, 4_000)).toBe(true)
    expect(isJoinPhaseComplete(phase, false, 63_999)).toBe(false)
    expect(isJoinPhaseComplete(phase, false, 64_000)).toBe(true)
  })

  test('doubles the quiet period for each consecutive new member, up to a limit', () => {
    let churn = { ...NO_CHURN, generationStartMs: 0 }
    const waits: number[] = []
    for (let round = 0; round < 7; round++) {
      churn = { ...churnAtRebalanceStart(churn, true, 10), generationStartMs: 0 }
      waits.push(joinPhaseDueMs(createJoinPhase(false, true, null, 60_000, churn, 10), true) - 10)
    }
    expect(waits).toEqual([100, 200, 400, 800, 1_600, 1_600, 1_600])
  })

  test('restarts the quiet period for each new member, for at most three seconds in total', () => {
    const churn = { generationStartMs: 0, level: 4 }
    let phase = createJoinPhase(false, true, null, 60_000, churn, 100)
    let nowMs = 100
    while (!isJoinPhaseComplete(phase, true, nowMs)) {
      nowMs += 50
      phase = withNewMember(phase, null, churn, nowMs)
    }
    expect(nowMs).toBe(3_100)
  })

  test('does not delay a rebalance that was not triggered by a new member, regardless of churn', () => {
    const churn = churnAtRebalanceStart({ generationStartMs: 0, level: 4 }, false, 10)
    expect(isJoinPhaseComplete(createJoinPhase(false, false, null, 60_000, churn, 10), true, 10)).toBe(true)
  })
})

describe('configured initial rebalance delay', () => {
  test('makes an empty group wait exactly that long, whether or not all members have joined', () => {
    const phase = createJoinPhase(true, true, 3_000, 10_000, NO_CHURN, 0)
    expect(isJoinPhaseComplete(phase, true, 2_999)).toBe(false)
    expect(isJoinPhaseComplete(phase, false, 3_000)).toBe(true)
    expect(extendJoinPhase(phase, 3_000, 3_000)).toBeNull()
  })

  test('is extended while new members join, up to the rebalance timeout', () => {
    let phase = createJoinPhase(true, true, 3_000, 10_000, NO_CHURN, 0)
    const ends: number[] = []
    for (;;) {
      phase = withNewMember(phase, 3_000, NO_CHURN, phase.deadlineMs - 1)
      const extended = extendJoinPhase(phase, 3_000, phase.deadlineMs)
      if (extended === null) break
      phase = extended
      ends.push(phase.deadlineMs)
    }
    expect(ends).toEqual([6_000, 9_000, 10_000])
  })

  test('does not apply to a group that already has members', () => {
    const phase = createJoinPhase(false, true, 3_000, 10_000, { generationStartMs: 0, level: 5 }, 10)
    expect(isJoinPhaseComplete(withNewMember(phase, 3_000, NO_CHURN, 20), true, 20)).toBe(true)
  })
})
