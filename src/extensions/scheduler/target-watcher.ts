import { sleep } from '../../base/timing.ts'
import type { ServicePort } from '../../state-machine/service/service-port.ts'
import type { ServiceWorker, WorkerContext } from '../../state-machine/service/service-worker.ts'
import type { ScheduleQuery, SchedulerCommand, SchedulerReply } from './state/commands.ts'
import type { SchedulerMachine } from './state/scheduler-machine.ts'
import { targetLabel } from './state/schedules/target-status.ts'
import { lookUpTargets } from './target-lookup.ts'

const CHECK_INTERVAL_MS = 10_000
/** The other services may still be loading, so a new leader repeats its first check this often. */
const FIRST_CHECK_RETRY_MS = 500
/** After this time, runs no longer wait for the first check. It is shorter than the time after which a run is missed. */
const FIRST_CHECK_MS_MAX = 20_000

/** Looks up the targets of all schedules periodically, because another service can delete one at any time. */
export class TargetWatcher implements ServiceWorker {
  readonly #closed = new AbortController()
  readonly #machine: SchedulerMachine
  readonly #port: ServicePort<SchedulerCommand, SchedulerReply, ScheduleQuery>

  constructor(
    machine: SchedulerMachine,
    context: Pick<WorkerContext<never, never>, 'environment' | 'logger'>,
    port: ServicePort<SchedulerCommand, SchedulerReply, ScheduleQuery>,
  ) {
    this.#machine = machine
    this.#port = port
    machine.targets.unchecked = new Set(machine.distinctTargets().keys())
    void this.#run(context)
  }

  close(): void {
    this.#closed.abort()
  }

  async #run({
    environment,
    logger,
  }: Pick<WorkerContext<never, never>, 'environment' | 'logger'>): Promise<void> {
    const { signal } = this.#closed
    const { targets } = this.#machine
    void sleep(environment, FIRST_CHECK_MS_MAX, signal).then(() => targets.unchecked.clear())
    while (!signal.aborted) {
      await this.#check().catch((error) =>
        logger.warn('failed to look up the targets of schedules', { error }),
      )
      await sleep(environment, targets.unchecked.size > 0 ? FIRST_CHECK_RETRY_MS : CHECK_INTERVAL_MS, signal)
    }
  }

  async #check(): Promise<void> {
    const { targets } = this.#machine
    const all = [...this.#machine.distinctTargets().values()]
    const names = all.flatMap(({ topic }) => topic ?? [])
    const [topics, problems] = await Promise.all([
      names.length === 0 ? null : this.#port.query(0, { kind: 'missing-topics', names }),
      lookUpTargets(this.#port, all, null),
    ])
    if (topics !== null && 'names' in topics)
      for (const topic of topics.names) problems.set(targetLabel({ topic }), 'missing')
    // While a target's service is unavailable, the last result stands.
    const isMissing = (label: string) => problems.get(label) === 'missing' || targets.missing.has(label)
    targets.missing = new Set([...problems.keys()].filter(isMissing))
    for (const label of targets.unchecked)
      if (problems.get(label) !== 'unavailable') targets.unchecked.delete(label)
  }
}
