import { RUNS_TOPIC } from '../../../../model/formats/service-records.ts'
import { routeOrWait } from '../../../../state-machine/service/output-buffer/placeholder-routes.ts'
import { SERVICE_ACTOR } from '../../../../state-machine/service/service-access.ts'
import type { EffectRecord, ServiceContext } from '../../../../state-machine/service/service-machine.ts'
import { runJson } from '../../run-json.ts'
import type { ScheduledRun, SchedulerDecision } from '../commands.ts'
import { cancelRun } from './overlap-policy.ts'
import { isActiveRun, type RunStore } from './run-store.ts'

/** Writes a record to the `__runs` topic for every state change of a run, atomically with that change. */
export class RunHistory {
  readonly #runStore: RunStore
  readonly #formatTime: (ms: number) => string
  /** The number of runs that have failed permanently since this broker became the leader. */
  failedCount = 0

  constructor(runStore: RunStore, formatTime: (ms: number) => string) {
    this.#runStore = runStore
    this.#formatTime = formatTime
  }

  /** Returns `decision` with a history record added for each run whose state it changes. */
  recordTransitions(decision: SchedulerDecision, context: ServiceContext): SchedulerDecision {
    const runs: ScheduledRun[] = []
    for (const event of decision.events)
      if (event.kind === 'run-updated') {
        // A run that is repeated after a clock correction has the same ID, so the fire time is compared too.
        const previous = this.#runStore.runBefore(event)
        if (previous?.state !== event.run.state || previous.firedMs !== event.run.firedMs) runs.push(event)
      } else if (event.kind === 'schedule-deleted')
        for (const run of this.#runStore.runsOf(event.id).filter(isActiveRun))
          runs.push({ schedule: event.id, run: cancelRun(run, context.wallMs) })
    return this.recordRuns(runs, decision, context)
  }

  /** Returns `decision` with a history record added for each of `runs`. */
  recordRuns(
    runs: readonly ScheduledRun[],
    decision: SchedulerDecision,
    context: ServiceContext,
  ): SchedulerDecision {
    if (runs.length === 0) return decision
    for (const { run } of runs) if (run.state === 'failed') this.failedCount++
    const records = runs.map((run) => historyRecord(run, this.#formatTime))
    const target = routeOrWait(RUNS_TOPIC, records[0]!, SERVICE_ACTOR, context)
    return { ...decision, effects: [...(decision.effects ?? []), { target, records }] }
  }
}

function historyRecord(scheduled: ScheduledRun, formatTime: (ms: number) => string): EffectRecord {
  const value = JSON.stringify(runJson(scheduled, formatTime))
  return { key: Buffer.from(scheduled.run.id), value: Buffer.from(value) }
}

/**
 * Returns whether a scheduler record belongs to the run history topic. All other scheduler records have
 * headers.
 */
export function isRunHistoryRecord({ headers }: EffectRecord): boolean {
  return headers === undefined
}
