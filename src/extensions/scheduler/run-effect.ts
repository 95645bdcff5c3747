import type { Owner } from '../../base/owner.ts'
import type { Uuid } from '../../base/uuid.ts'
import { partitionOfKey } from '../../machine/partition-of-key.ts'
import { type DenialOf, SERVICE } from '../../machine/system/service-access.ts'
import type { Effect, EffectRecord, PartitionId, SystemNow } from '../../machine/system/system-machine.ts'
import { RUNS_TOPIC } from '../../protocol/runs-topic.ts'
import { WEBHOOK_CALLS_TOPIC } from '../../protocol/webhook-calls.ts'
import type { SharedTimes } from './dag/shared-times.ts'
import type { NamedDefinition } from './definition.ts'
import type { HeldSchedule } from './held-schedules.ts'
import { rightsOfRuns } from './rights.ts'
import type { WorkedRun } from './run-book.ts'
import { deadLetter, runRecord } from './run-record.ts'
import type { ScheduleState } from './schedule-command.ts'

/** No topic has this id: dead letters that are owed to it come back to the machine, and are there until their own topic is made. */
const LETTERS_TO_COME = 'millrace-letters' as Uuid
/** The same for records of webhooks, before there was one. */
const CALLS_TO_COME = { topicId: 'millrace-calls-1' as Uuid, partition: 0 }
/** Topics that can't be made hold up only few others. */
const ROWS = 1_000

/** Returns why a schedule may not run, or null if its owner has all permissions that it needs. */
export function denialOfSchedule({ owner, definition }: NamedDefinition, denialOf: DenialOf): string | null {
  return denialOf(owner, definition, rightsOfRuns)
}

/** The effect of a record, or why there can be none. */
export function effectTo(
  topic: string,
  record: EffectRecord,
  owner: Owner | undefined,
  now: SystemNow,
): Effect | string {
  if (topic === RUNS_TOPIC || topic === WEBHOOK_CALLS_TOPIC)
    return `target topic ${topic} is internal, so only brokers can write to it`
  const route: PartitionId | string = now.routeOf(topic, record, owner)
  if (typeof route === 'object') return { target: route, records: [record], user: owner?.name }
  if (route === 'denied') return `the schedule's owner may not write to topic ${topic}`
  return route === 'no-topic'
    ? `target topic ${topic} does not exist`
    : `target topic ${topic} requires a record key`
}

/** The reason why a run waits for the outbox. */
export const BLOCKED =
  "the target partition is unavailable or too slow, and its share or the owner's share of the outbox is full"

/** Returns the effect, or the reason to postpone it if its target is blocked. */
export function unlessBlocked(effect: Effect | string, now: SystemNow): Effect | string {
  return typeof effect === 'object' && now.isBlocked(effect.target, effect.user) ? BLOCKED : effect
}

/** The effect of a run that is over with its record, or why there can be none. */
export function effectOf(
  { definition, owner }: NamedDefinition,
  record: EffectRecord,
  now: SystemNow,
): Effect | string {
  const { topic } = definition.target
  if (topic !== undefined) return unlessBlocked(effectTo(topic, record, owner, now), now)
  const route = now.routeOf(WEBHOOK_CALLS_TOPIC, record, SERVICE)
  const target = typeof route === 'object' ? route : CALLS_TO_COME
  return unlessBlocked({ target, records: [record], user: owner?.name }, now)
}

/** The reason why runs could not write what they have to; null: they can. */
export function hindranceOf({ id, definition, owner }: NamedDefinition, now: SystemNow): string | null {
  const { target, dead_letter: deadLetters } = definition
  const record = runRecord(target, id, { id: '', forMs: 0, firedMs: 0 })
  const effect = target.topic === undefined ? null : effectTo(target.topic, record, owner, now)
  if (typeof effect === 'string') return effect
  // Dead letters have keys.
  const letter =
    deadLetters === undefined ? null : effectTo(deadLetters, { ...record, key: Buffer.from(id) }, owner, now)
  return typeof letter === 'string' ? letter : null
}

/** The record that tells of a run which has failed for good; null: nobody wants it. It waits if its topic is missing or denied. */
export function letterOf(
  { definition: { dead_letter: topic, target }, owner }: NamedDefinition,
  run: WorkedRun,
  now: SystemNow,
): Effect | null {
  if (topic === undefined) return null
  // A failure cannot be postponed. The value and headers are those of the schedule, so the owner still has them.
  const letter = deadLetter(now.isOutboxFull(owner?.name) ? {} : target, run)
  const route = now.routeOf(topic, letter, owner)
  const toCome = { topicId: LETTERS_TO_COME, partition: partitionOfKey(topic, ROWS) }
  return { target: typeof route === 'object' ? route : toCome, records: [letter], user: owner?.name }
}

/** A schedule as it is now, and why it waits if it does. */
export function stateOf(schedule: HeldSchedule, now: SystemNow, shared?: SharedTimes): ScheduleState {
  const denial = denialOfSchedule(schedule, now.denialOf)
  if (denial !== null) return { schedule, waitsFor: denial, isDenied: true }
  const { dueMs, owed } = schedule.progress
  const isDue = (dueMs !== null && dueMs <= now.wallMs) || !!owed?.length
  return {
    schedule,
    waitsFor: isDue
      ? (hindranceOf(schedule, now) ?? blockageOf(schedule, now))
      : (shared?.problemOf(schedule, now) ?? null),
  }
}

/** Whether new runs must wait, because the outbox could not take their dead letters. */
export function waitsForDeadLetters({ definition, owner }: NamedDefinition, now: SystemNow): boolean {
  return definition.dead_letter !== undefined && now.isOutboxFull(owner?.name)
}

function blockageOf(named: NamedDefinition, now: SystemNow): string | null {
  const { target } = named.definition
  if (waitsForDeadLetters(named, now)) return BLOCKED
  if (target.worker !== undefined) return null
  const effect = effectOf(named, runRecord(target, named.id, { id: '', forMs: 0, firedMs: 0 }), now)
  return effect === BLOCKED ? BLOCKED : null
}
