import { backoffMs } from '../../../../base/backoff.ts'
/**
 * The timing of a rebalance's join phase. By the protocol, the phase ends when all members have joined or the
 * deadline passes. An additional delay lets joins in quick succession share one rebalance.
 *
 * If `group.initial.rebalance.delay.ms` is set (KIP-134), an empty group waits that long, and again each time
 * a member joined meanwhile, up to the largest rebalance timeout. Other rebalances are not delayed.
 *
 * Otherwise the delay is adaptive:
 *
 * - The first member of an empty group gets its response immediately. The group waits only for clients that
 *   were just issued a member ID, for up to PENDING_GRACE_MS.
 * - A group churns if a new member triggers a rebalance within CHURN_WINDOW_MS of the previous generation's
 *   start. The phase then lasts until no new member has joined for QUIET_MS. That time doubles with each
 *   consecutive such rebalance, up to QUIET_MS_MAX, and the total delay is at most HOLD_MS_MAX.
 * - Joins without churn, leaves, expired sessions and subscription changes cause no delay.
 * - The churn is reset when the group becomes empty.
 */
export interface JoinPhase {
  /** Whether the group was empty when the rebalance started. */
  readonly isInitial: boolean
  readonly startedMs: number
  /** The earliest monotonic time at which the join phase can end, even if all members have joined. */
  readonly holdUntilMs: number
  /** The monotonic time at which the join phase ends, even if members are missing. */
  readonly deadlineMs: number
  /** Whether a new member has joined since the delay was last set. */
  readonly hasNewMember: boolean
  /** How much of the rebalance timeout is left for extending the configured initial delay. */
  readonly remainingExtensionMs: number
}

/**
 * Tracks rebalances that new members trigger in quick succession, for the adaptive rebalance delay. Reset
 * when the group becomes empty.
 */
export interface GroupChurn {
  /**
   * The monotonic time at which the last generation started, or null if none has since the group was empty.
   */
  readonly generationStartMs: number | null
  /** The number of consecutive rebalances that new members triggered shortly after the previous one. */
  readonly level: number
}

export const NO_CHURN: GroupChurn = { generationStartMs: null, level: 0 }

const CHURN_WINDOW_MS = 3_000
const QUIET_MS = 100
const QUIET_MS_MAX = 1_600
const HOLD_MS_MAX = 3_000
const PENDING_GRACE_MS = 250

/**
 * Returns the group's churn for a rebalance that starts now. The level rises if a new member joins shortly
 * after the last rebalance, and resets after a stable period.
 */
export function churnAtRebalanceStart(
  churn: GroupChurn,
  isNewMemberJoin: boolean,
  nowMs: number,
): GroupChurn {
  if (churn.generationStartMs === null || nowMs - churn.generationStartMs >= CHURN_WINDOW_MS)
    return { generationStartMs: churn.generationStartMs, level: 0 }
  return isNewMemberJoin ? { generationStartMs: churn.generationStartMs, level: churn.level + 1 } : churn
}

/**
 * Creates the join phase of a new rebalance.
 * @param delayMs The configured initial rebalance delay, or null for the adaptive delay.
 * @param rebalanceTimeoutMs The largest rebalance timeout of any member.
 */
export function createJoinPhase(
  isInitial: boolean,
  isNewMemberJoin: boolean,
  delayMs: number | null,
  rebalanceTimeoutMs: number,
  churn: GroupChurn,
  nowMs: number,
): JoinPhase {
  if (isInitial && delayMs !== null) {
    return {
      isInitial,
      startedMs: nowMs,
      holdUntilMs: nowMs + delayMs,
      deadlineMs: nowMs + delayMs,
      hasNewMember: false,
      remainingExtensionMs: Math.max(rebalanceTimeoutMs - delayMs, 0),
    }
  }
  const holdMs = isNewMemberJoin && delayMs === null ? quietMs(churn) : 0
  return {
    isInitial,
    startedMs: nowMs,
    holdUntilMs: nowMs + holdMs,
    deadlineMs: nowMs + (isInitial ? PENDING_GRACE_MS : Math.max(rebalanceTimeoutMs, holdMs)),
    hasNewMember: false,
    remainingExtensionMs: 0,
  }
}

/** Returns the join phase updated for a new member that has just joined, which can prolong the delay. */
export function withNewMember(
  phase: JoinPhase,
  delayMs: number | null,
  churn: GroupChurn,
  nowMs: number,
): JoinPhase {
  if (delayMs !== null) return { ...phase, hasNewMember: true }
  const quietUntilMs = Math.min(nowMs + quietMs(churn), phase.startedMs + HOLD_MS_MAX)
  const holdUntilMs = Math.max(phase.holdUntilMs, quietUntilMs)
  return { ...phase, hasNewMember: true, holdUntilMs, deadlineMs: Math.max(phase.deadlineMs, holdUntilMs) }
}

/**
 * Returns whether the deadline has passed, or all members have joined and the rebalance delay has elapsed.
 */
export function isJoinPhaseComplete(phase: JoinPhase, hasAllMembersJoined: boolean, nowMs: number): boolean {
  return nowMs >= phase.deadlineMs || (hasAllMembersJoined && nowMs >= phase.holdUntilMs)
}

/** Returns the monotonic time at which to check again whether the join phase is complete. */
export function joinPhaseDueMs(phase: JoinPhase, hasAllMembersJoined: boolean): number {
  return hasAllMembersJoined ? Math.min(phase.holdUntilMs, phase.deadlineMs) : phase.deadlineMs
}

/**
 * Extends an elapsed initial rebalance delay if a new member joined during it. Returns the extended phase, or
 * null if no extension applies.
 */
export function extendJoinPhase(phase: JoinPhase, delayMs: number | null, nowMs: number): JoinPhase | null {
  if (!phase.isInitial || delayMs === null || !phase.hasNewMember || phase.remainingExtensionMs === 0)
    return null
  const extensionMs = Math.min(delayMs, phase.remainingExtensionMs)
  return {
    ...phase,
    holdUntilMs: nowMs + extensionMs,
    deadlineMs: nowMs + extensionMs,
    hasNewMember: false,
    remainingExtensionMs: phase.remainingExtensionMs - extensionMs,
  }
}

function quietMs(churn: GroupChurn): number {
  return churn.level === 0 ? 0 : backoffMs(churn.level - 1, QUIET_MS, QUIET_MS_MAX)
}
