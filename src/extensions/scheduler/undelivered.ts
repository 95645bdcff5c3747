import { type Actor, SERVICE } from '../../machine/system/service-access.ts'
import type { Effect, EffectRecord, SystemNow } from '../../machine/system/system-machine.ts'
import { RUNS_TOPIC } from '../../protocol/runs-topic.ts'
import { WEBHOOK_CALLS_TOPIC } from '../../protocol/webhook-calls.ts'
import { type Decision, NOTHING } from './decision.ts'
import type { HeldSchedules } from './held-schedules.ts'
import { NEW_WORK, type RunBook, scheduleOf, type WorkedRun } from './run-book.ts'
import { effectTo, letterOf } from './run-effect.ts'
import { isOfHistory, type RunHistory } from './run-history.ts'
import { isCall, isDeadLetter, runOfRecord } from './run-record.ts'

/** The schedules, their runs and the history of these, as they are where a record comes back. */
interface Known {
  readonly held: HeldSchedules
  readonly book: RunBook
  readonly history: RunHistory
}

/** The decision about a record whose topic was deleted before it was there. There may be another one of its name by now. */
export function undelivered({ records }: Effect, known: Known, now: SystemNow): Decision {
  const record = records[0]!
  if (isOfHistory(record)) return toBeMade(RUNS_TOPIC, record, SERVICE, now)
  if (isCall(record)) return toBeMade(WEBHOOK_CALLS_TOPIC, record, SERVICE, now)
  const { run, token } = runOfRecord(record)
  const schedule = scheduleOf(run.id)
  const held = known.held.get(schedule)
  const { target, dead_letter: deadLetters } = held?.definition ?? { target: {} }
  if (isDeadLetter(record))
    return deadLetters === undefined ? NOTHING : toBeMade(deadLetters, record, held?.owner, now)
  const effect =
    target.topic === undefined
      ? 'the target topic was deleted'
      : effectTo(target.topic, record, held?.owner, now)
  if (typeof effect === 'object') return { events: [], effects: [effect] }
  const error = `failed to write the schedule run's record: ${effect}`
  if (token !== null) {
    const { state, work: had } = known.book.find(run.id) ?? {}
    if (state !== 'running' || had?.token !== token) return NOTHING
    // This try is over. Whether there is another one, the schedule says.
    const work = { kind: 'expire', runId: run.id, token, error } as const
    return {
      events: [],
      timers: [{ key: `lease ${run.id}`, delayMs: 0, command: { kind: 'work', work } }],
    }
  }
  const work = { ...NEW_WORK, attempt: 1, endedMs: now.wallMs, error }
  // Schedules that depend on it have heard of its end.
  const failed: WorkedRun = { ...known.book.get(run.id), ...run, state: 'failed', work }
  if (held === undefined) return known.history.tellingOf([{ schedule, run: failed }], NOTHING, now)
  const letter = letterOf(held, failed, now)
  const decision: Decision = {
    events: [{ kind: 'ran', schedule, run: failed }],
    effects: letter === null ? [] : [letter],
  }
  return known.history.telling(decision, now)
}

/** Has a record go to a topic, which is made if it is not there. */
function toBeMade(topic: string, record: EffectRecord, actor: Actor, now: SystemNow): Decision {
  const target = now.routeOf(topic, record, actor)
  const user = actor === SERVICE ? undefined : actor?.name
  return typeof target === 'object'
    ? { events: [], effects: [{ target, records: [record], user }] }
    : { events: [], missingTopic: { name: topic, actor } }
}
