import { readEffects, TARGET } from '../../../support/checkers/outbox-effects.ts'
import { createTopic } from '../../../support/clients/create-topic.ts'
import { seededRandom } from '../../../support/data/seeded-random.ts'
import { builtFile } from '../../../support/runtime/package-root.ts'
import { Postgres } from '../../../support/runtime/postgres.ts'
import { clusterServer } from '../brokers-under-test.ts'
import { CrashingBroker, type MillraceCrashPlan } from '../crashing-broker.ts'
import { httpRequest } from '../http-request.ts'
import type { Violation } from '../violations.ts'
import { checkEffects } from './checker.ts'
import { Deployment, poll } from './deployment.ts'
import { INJECTORS, isHarmless, isRollback, type OutboxFault, QUIET_PAUSE_MS } from './faults.ts'

/** Records reach their topic after their rows are deleted, so only a lasting gap is a loss. */
const LOSS_MS = 30_000
/** After this many failovers and restores, `outbox resume` must have deleted a row, or the run has proved little. */
const ROLLBACKS_WITHOUT_DELETION_MAX = 6

/**
 * Injects one fault per round under traffic. The order is random, but no fault repeats before all have occurred. `entry`
 * is the script of a mutated build for the relays and the operator.
 */
export async function runOutboxRounds(
  plan: MillraceCrashPlan,
  faults: readonly OutboxFault[],
  entry = builtFile('bin/millrace.cjs'),
) {
  const { directory, seed } = plan
  const brokers = await CrashingBroker.start(directory, await clusterServer(directory, {}, 3, seed))
  try {
    const deployment = new Deployment(
      await Postgres.start(),
      brokers,
      directory,
      entry,
      seededRandom(seed + 1),
    )
    return await new OutboxRun(plan, deployment).run(faults).finally(() => deployment.stop())
  } finally {
    await brokers.stop()
  }
}

class OutboxRun {
  readonly #plan: MillraceCrashPlan
  readonly #deployment: Deployment
  readonly #random: () => number
  readonly #violations: Violation[] = []
  /** The rows whose COMMIT a failover or a restore has interrupted. The lost database may have committed them. */
  readonly #interrupted: number[] = []
  readonly #faultCounts: Partial<Record<OutboxFault, number>> = {}
  readonly #counts = {
    faultsThroughPgBouncer: 0,
    rollbackFaults: 0,
    resumes: 0,
    resumesThatDeletedRows: 0,
    rowsDeletedByResume: 0,
  }

  constructor(plan: MillraceCrashPlan, deployment: Deployment) {
    this.#plan = plan
    this.#deployment = deployment
    this.#random = seededRandom(plan.seed)
  }

  async run(faults: readonly OutboxFault[]) {
    const { rounds, log } = this.#plan
    const deployment = this.#deployment
    const { brokers, writers } = deployment
    await createTopic(brokers.bootstrap, TARGET, 3)
    await poll('the queue exists', async () => {
      const reply = await httpRequest(brokers.http[0]!, 'PUT', `queues/${TARGET}`, { body: {} })
      return reply !== null && reply.status < 300
    })
    writers.pauseMs = QUIET_PAUSE_MS
    await deployment.start()
    await deployment.awaitProgress(0)
    const remaining: OutboxFault[] = []
    for (let round = 1; round <= rounds; round++) {
      if (remaining.length === 0) remaining.push(...faults)
      const fault = remaining.splice(Math.floor(this.#random() * remaining.length), 1)[0]!
      const outcome = await this.#runRound(fault)
      log?.(`round ${round} of ${rounds}: ${fault}: ${outcome}`)
    }
    await writers.stop()
    await poll('the table is empty', async () => (await deployment.rowCounts()).waiting === 0)
    const { rollbackFaults, resumesThatDeletedRows } = this.#counts
    if (rollbackFaults >= ROLLBACKS_WITHOUT_DELETION_MAX && resumesThatDeletedRows === 0)
      this.#violations.push({ rule: 'vacuous', detail: 'outbox resume never found an applied row' })
    const { rowCounts, violations } = await this.#check()
    return {
      counts: { ...this.#faultCounts, ...this.#counts, ...writers.counts, ...rowCounts },
      violations: [...violations, ...this.#violations, ...deployment.relays.exits],
    }
  }

  /** Injects a fault, and waits until new rows are applied. Acts as the operator if a relay logs that it has stopped. */
  async #runRound(fault: OutboxFault): Promise<string> {
    const deployment = this.#deployment
    const { relays, writers } = deployment
    const stopCount = relays.logCount('stopped')
    const outcome = [await INJECTORS[fault](deployment, this.#random)]
    const hasProgressed = await deployment.progressCheck(0)
    const hasStopped = () => relays.logCount('stopped') > stopCount
    await poll(`the relay continues or stops after ${fault}`, async () => hasStopped() || hasProgressed())
    if (hasStopped()) {
      if (isHarmless(fault)) this.#violations.push({ rule: 'needless-stop', detail: fault })
      outcome.push(`resume deleted ${await this.#resume()} rows`)
      await deployment.awaitProgress(0)
    }
    const unacknowledged = writers.unacknowledged.splice(0)
    if (isRollback(fault)) {
      this.#interrupted.push(...unacknowledged)
      this.#counts.rollbackFaults++
    }
    this.#faultCounts[fault] = (this.#faultCounts[fault] ?? 0) + 1
    if (deployment.pooler !== null) {
      this.#counts.faultsThroughPgBouncer++
      outcome.push('through PgBouncer')
    }
    return outcome.join(', ')
  }

  /** Runs `outbox resume` once, and returns the number of rows that it deleted. A row in doubt fails the run. */
  async #resume(): Promise<number> {
    const stderr = await this.#deployment.millrace('outbox', 'resume')
    const deletedCount = Number(/deleted ([\d,]+) row/.exec(stderr)?.[1]?.replaceAll(',', '') ?? 0)
    this.#counts.resumes++
    if (deletedCount > 0) this.#counts.resumesThatDeletedRows++
    this.#counts.rowsDeletedByResume += deletedCount
    return deletedCount
  }

  async #check() {
    const { brokers, writers, removedAfterBackup } = this.#deployment
    const ledger = await this.#deployment.query<{ number: number }>('TABLE ledger')
    const committed = new Set(ledger.map(({ number }) => number))
    const undone = new Set(
      [...writers.acknowledged, ...this.#interrupted].filter((number) => !committed.has(number)),
    )
    const required = new Set([...committed].filter((number) => !removedAfterBackup.has(number)))
    const optional = new Set([...undone, ...removedAfterBackup])
    const endMs = performance.now() + LOSS_MS
    return await poll('the effects are readable', async () => {
      const effects = await readEffects(brokers.http[0]!, brokers.bootstrap)
      const violations = checkEffects(writers.rows, required, effects, optional)
      const rowCounts = {
        committedRows: committed.size,
        rowsRemovedAfterMillraceBackup: removedAfterBackup.size,
        undoneRows: undone.size,
        undoneRowsApplied: Object.values(effects)
          .flat()
          .filter((number) => undone.has(number)).length,
      }
      return (violations[0]?.rule !== 'lost' || performance.now() > endMs) && { rowCounts, violations }
    })
  }
}
