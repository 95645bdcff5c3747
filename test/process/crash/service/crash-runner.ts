import type { BrokerProcess } from '../../../support/brokers/broker-process.ts'
import { createTopic } from '../../../support/clients/create-topic.ts'
import { seededRandom } from '../../../support/data/seeded-random.ts'
import { freePorts } from '../../../support/runtime/free-ports.ts'
import { sleep } from '../../../support/runtime/wait.ts'
import { standaloneServer } from '../brokers-under-test.ts'
import type { CrashPlan } from '../crash-runner.ts'
import type { Violation } from '../violations.ts'
import { librdkafkaProducer, millraceProducer, type Workload, type WorkloadTarget } from '../workload.ts'
import { checkWordCount } from './checker.ts'
import { WordCountClients } from './clients.ts'
import { countTrimmedLogs, readState } from './final-state.ts'
import type { WordCountOutcome } from './history.ts'
import { MACHINES, SOURCE, TARGET } from './settings.ts'
import { transactionalProducer } from './transactional-producer.ts'
import { bundledHost } from './word-count-broker-bundle.ts'

/**
 * The options of a crash test of the word-count test service. It always uses a Millrace broker, with its data
 * in `directory`.
 */
interface WordCountPlan extends Omit<CrashPlan, 'server'> {
  readonly directory: string
}

interface WordCountReport {
  readonly kills: number
  /** The number of committed source records. */
  readonly records: number
  readonly completed: number
  readonly changes: number
  readonly transactions: { readonly committed: number; readonly aborted: number }
  /** The number of state machines whose log was trimmed after a checkpoint. */
  readonly trimmedLogs: number
  readonly violations: readonly Violation[]
}

const SOURCE_PARTITIONS = 3
const TARGET_PARTITIONS = 2
const RECORDS_PER_TICK = 2
const LOAD_MS_MAX = 800
const PAUSE_MS_MAX = 100
const KILL_WHILE_STARTING_PROBABILITY = 0.3
const STARTING_MS_MAX = 1_500
const PROGRESS_MS = 60_000
const PROGRESS_POLL_MS = 10
/** Violations are final once no change has been emitted for this long. */
const QUIET_MS = 15_000
const ROUNDS_PER_LINE = 10

/**
 * Kills a broker that hosts the word-count service `rounds` times under load. Every record, command and timer
 * must be counted and emitted exactly once. Checks again after a graceful restart.
 */
export async function runWordCountRounds(plan: WordCountPlan): Promise<WordCountReport> {
  const run = await WordCountRun.start(plan)
  try {
    for (let round = 1; round <= plan.rounds; round++) await run.round(round)
    return await run.end()
  } finally {
    await run.close()
  }
}

class WordCountRun {
  readonly #plan: WordCountPlan
  readonly #random: () => number
  readonly #host: ReturnType<typeof standaloneServer>
  readonly #clients: WordCountClients
  #server: BrokerProcess
  #producers: readonly Workload[] = []
  #transactions = { committed: 0, aborted: 0 }
  #kills = 0
  /** The number of acknowledged source records. */
  #acked = 0
  readonly #loggedErrors: Violation<'error-logged'>[] = []

  private constructor(
    plan: WordCountPlan,
    host: ReturnType<typeof standaloneServer>,
    server: BrokerProcess,
    http: number,
  ) {
    this.#plan = plan
    this.#random = seededRandom(plan.seed)
    this.#host = host
    this.#server = server
    this.#clients = new WordCountClients(http)
  }

  static async start(plan: WordCountPlan): Promise<WordCountRun> {
    const [http = 0] = await freePorts(1)
    const settings = {
      'http.listener': `127.0.0.1:${http}`,
      'transaction.state.log.num.partitions': '3',
      'transaction.abort.timed.out.transaction.cleanup.interval.ms': '500',
    }
    const host = standaloneServer(plan.directory, settings, [process.execPath, await bundledHost()])
    const run = new WordCountRun(plan, host, await host.start(), http)
    try {
      await run.#start()
    } catch (error) {
      await run.close()
      throw error
    }
    return run
  }

  async #start(): Promise<void> {
    const { bootstrap } = this.#server
    await createTopic(bootstrap, TARGET, TARGET_PARTITIONS)
    await createTopic(bootstrap, SOURCE, SOURCE_PARTITIONS)
    const target: WorkloadTarget = {
      bootstrap,
      topic: SOURCE,
      partitions: SOURCE_PARTITIONS,
      record: ({ kind }) => {
        if (kind === 'acked') this.#acked++
      },
      recordsPerTick: RECORDS_PER_TICK,
    }
    const transactional = await transactionalProducer(target)
    this.#transactions = transactional.ended
    this.#producers = [await millraceProducer(target), transactional]
    if (this.#plan.python !== null)
      this.#producers = [...this.#producers, librdkafkaProducer(target, this.#plan.python)]
    this.#clients.start()
    await this.#progress()
  }

  async round(round: number): Promise<void> {
    const random = this.#random
    await sleep(random() * LOAD_MS_MAX)
    await this.#server.kill()
    this.#collectErrors()
    this.#kills++
    await sleep(random() * PAUSE_MS_MAX)
    while (random() < KILL_WHILE_STARTING_PROBABILITY) {
      await this.#host.killWhileStarting(random() * STARTING_MS_MAX)
      this.#kills++
    }
    this.#server = await this.#host.start()
    await this.#progress()
    if (round % ROUNDS_PER_LINE === 0)
      this.#plan.log?.(
        `round ${round} of ${this.#plan.rounds}: ${this.#clients.completed} commands completed`,
      )
  }

  /**
   * Waits for a completed command and an acknowledged record, so that the next kill interrupts both kinds of
   * load.
   */
  async #progress(): Promise<void> {
    const acked = this.#acked
    const completed = this.#clients.completed
    const endMs = performance.now() + PROGRESS_MS
    while (this.#acked === acked || this.#clients.completed === completed) {
      if (performance.now() > endMs)
        throw new Error(`no progress in ${PROGRESS_MS} ms; broker log: ${this.#server.log}`)
      await sleep(PROGRESS_POLL_MS)
    }
  }

  /** Stops the load, waits for the service to catch up, and checks the result before and after a restart. */
  async end(): Promise<WordCountReport> {
    await Promise.all([this.#clients, ...this.#producers].map((client) => client.stop()))
    const { state, violations } = await this.#checkWhenSettled()
    await this.#server.stop()
    this.#collectErrors()
    this.#server = await this.#host.start()
    const afterRestart = await this.#checkWhenSettled()
    const trimmedLogs = await countTrimmedLogs(this.#server.bootstrap)
    if (sizeOf(afterRestart.state.changes) !== sizeOf(state.changes))
      afterRestart.violations.push({
        rule: 'emitted-after-restart',
        detail: 'restarting the idle broker emitted more changes',
      })
    await this.#server.stop()
    this.#collectErrors()
    return {
      kills: this.#kills,
      records: sizeOf(state.source),
      completed: this.#clients.completed,
      changes: sizeOf(state.changes),
      transactions: this.#transactions,
      trimmedLogs,
      violations: [
        ...this.#loggedErrors,
        ...violations,
        ...afterRestart.violations.map(({ rule, detail }) => ({
          rule,
          detail: `after a restart: ${detail}`,
        })),
      ],
    }
  }

  async #checkWhenSettled(): Promise<{ state: WordCountOutcome; violations: Violation[] }> {
    let changeCount = 0
    let quietSinceMs = performance.now()
    for (;;) {
      const state = await readState(this.#server.bootstrap, this.#clients)
      const violations = checkWordCount(this.#clients.commands, state, MACHINES)
      if (sizeOf(state.changes) !== changeCount) quietSinceMs = performance.now()
      if (violations.length === 0 || performance.now() - quietSinceMs > QUIET_MS) return { state, violations }
      changeCount = sizeOf(state.changes)
      await sleep(1_000)
    }
  }

  /** Records logged errors as violations, because a kill must not cause any. */
  #collectErrors(): void {
    const { log } = this.#server
    if (log !== '') this.#loggedErrors.push({ rule: 'error-logged', detail: log })
  }

  /** Kills the broker if it is still running. */
  async close(): Promise<void> {
    await this.#server.kill()
  }
}

function sizeOf(partitions: ReadonlyMap<number, readonly unknown[]>): number {
  let size = 0
  for (const records of partitions.values()) size += records.length
  return size
}
