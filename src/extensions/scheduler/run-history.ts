import type { Uuid } from '../../base/uuid.ts'
import { SERVICE } from '../../machine/system/service-access.ts'
import type { EffectRecord, SystemNow } from '../../machine/system/system-machine.ts'
import { RUNS_TOPIC } from '../../protocol/runs-topic.ts'
import type { Decision } from './decision.ts'
import { runBody } from './run-body.ts'
import { isActive, type RunBook } from './run-book.ts'
import type { HistoryEvent, ScheduledRun } from './schedule-command.ts'
import { cancelled } from './work/overlap.ts'

/** No topic has this id: what is owed to it comes back to the machine, and is there until the topic of runs is made. */
const TO_COME = { topicId: 'millrace-history' as Uuid, partition: 0 }

/**
 * The history of runs: a record in the topic of runs whenever one comes to another state, decided together with that. While there is no topic, all
 * wait in one row, so that they come there in their order.
 */
export class RunHistory {
  readonly #book: RunBook
  readonly #textOf: (ms: number) => string
  #isWaiting = false
  /** The runs that have failed permanently since this broker became the leader. */
  failedCount = 0

  constructor(book: RunBook, textOf: (ms: number) => string) {
    this.#book = book
    this.#textOf = textOf
  }

  apply({ isWaiting }: HistoryEvent): void {
    this.#isWaiting = isWaiting
  }

  checkpoint(): HistoryEvent {
    return { kind: 'history', isWaiting: this.#isWaiting }
  }

  /** A decision with the records of the runs that come to another state by it. */
  telling(decision: Decision, now: SystemNow): Decision {
    const runs: ScheduledRun[] = []
    for (const event of decision.events)
      if (event.kind === 'ran') {
        // One that somebody has had run again, once the clock was put right, has the same name.
        const known = this.#book.before(event)
        if (known?.state !== event.run.state || known.firedMs !== event.run.firedMs) runs.push(event)
      } else if (event.kind === 'gone')
        for (const run of this.#book.of(event.id).filter(isActive))
          runs.push({ schedule: event.id, run: cancelled(run, now.wallMs) })
    return this.tellingOf(runs, decision, now)
  }

  /** A decision with the records of these runs. */
  tellingOf(runs: readonly ScheduledRun[], decision: Decision, now: SystemNow): Decision {
    if (runs.length === 0) return decision
    for (const { run } of runs) if (run.state === 'failed') this.failedCount++
    const records = runs.map((run) => recordOf(run, this.#textOf))
    const route = this.#isWaiting ? 'no-topic' : now.routeOf(RUNS_TOPIC, records[0]!, SERVICE)
    const isThere = typeof route === 'object'
    const { events, effects = [] } = decision
    return {
      ...decision,
      events: isThere || this.#isWaiting ? events : [...events, { kind: 'history', isWaiting: true }],
      effects: [...effects, { target: isThere ? route : TO_COME, records }],
    }
  }

  /** All that has waited for the topic is on its way there. */
  topicGone(topicId: Uuid): readonly HistoryEvent[] {
    return topicId === TO_COME.topicId ? [{ kind: 'history', isWaiting: false }] : []
  }
}

function recordOf(scheduled: ScheduledRun, textOf: (ms: number) => string): EffectRecord {
  const value = JSON.stringify(runBody(scheduled, textOf))
  return { key: Buffer.from(scheduled.run.id), value: Buffer.from(value) }
}

/** Whether a record is one of the history: those of runs have headers. */
export function isOfHistory({ headers }: EffectRecord): boolean {
  return headers === undefined
}
