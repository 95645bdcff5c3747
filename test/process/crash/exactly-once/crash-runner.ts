import { createTopic } from '../../../support/clients/create-topic.ts'
import { clientProgram } from '../../../support/clients/external-clients.ts'
import { seededRandom } from '../../../support/data/seeded-random.ts'
import { Child } from '../../../support/runtime/child-process.ts'
import { sleep } from '../../../support/runtime/wait.ts'
import { checkHistory } from '../checker.ts'
import type { CrashPlan, CrashServer } from '../crash-runner.ts'
import type { CrashEvent } from '../history.ts'
import type { Violation } from '../violations.ts'
import { librdkafkaProducer, millraceProducer, type Workload, type WorkloadTarget } from '../workload.ts'
import { checkCopies } from './checker.ts'
import { type CopiedRecord, parseCopy } from './copied-record.ts'
import { Pipeline, pipelinePlans } from './copier-supervisor.ts'
import { Observer } from './final-state.ts'

/** The options of an exactly-once run. */
export interface CopyPlan extends CrashPlan {
  /** Whether to kill only the consume-transform-produce clients, and never the broker. */
  readonly sparesBroker?: boolean
  /** Makes the copiers commit offsets outside their transactions. The checker must detect this. */
  readonly careless?: boolean
}

interface CopyReport {
  readonly brokerKills: number
  readonly copierKills: number
  /** The number of copiers that were paused, replaced and resumed. */
  readonly stalls: number
  readonly acknowledged: number
  /** The number of transactions by pipeline. */
  readonly transactions: ReadonlyMap<string, number>
  /** Counts the copiers that exited with an error, by pipeline and reason. */
  readonly exitReasons: ReadonlyMap<string, number>
  readonly violations: readonly Violation[]
}

/** Broker configs that let sessions and transactions time out within a few rounds. */
export const COPY_SETTINGS = {
  'group.min.session.timeout.ms': '500',
  'group.initial.rebalance.delay.ms': '0',
  'offsets.topic.num.partitions': '3',
  'transaction.state.log.num.partitions': '3',
  'transaction.abort.timed.out.transaction.cleanup.interval.ms': '500',
}

const SOURCE = 'exactly-once'
const SOURCE_PARTITIONS = 4
const TARGET_PARTITIONS = 3
const RECORDS_PER_TICK = 2
const TRANSACTION_TIMEOUT_MS = 5000
const SESSION_TIMEOUT_MS = 2000
const LOAD_MS_MAX = 1400
const PAUSE_MS_MAX = 200
const KILL_WHILE_STARTING_PROBABILITY = 0.2
const STARTING_MS_MAX = 400
const STALL_PROBABILITY = 0.1
/**
 * The longest pause of a consume-transform-produce client. It exceeds the session timeout and the transaction
 * timeout.
 */
const STALL_MS_MAX = 6000
const ROUNDS_PER_PROGRESS = 5
const PROGRESS_MS = 120_000
/** The final wait gives up after this long without progress. */
const QUIET_MS = 60_000
const STOP_MS = 30_000

/**
 * Copies a topic in transactions while killing the broker and the copiers at least `rounds` times. Then
 * checks that every record was copied exactly once.
 */
export async function runCopyRounds(plan: CopyPlan): Promise<CopyReport> {
  const run = await CopyRun.start(plan)
  try {
    for (let round = 1; round <= plan.rounds; round++) await run.round(round)
    return await run.end()
  } finally {
    await run.close()
  }
}

class CopyRun {
  readonly #plan: CopyPlan
  readonly #random: () => number
  readonly #history: CrashEvent[] = []
  readonly #pipelines: Pipeline[]
  readonly #producers: Workload[] = []
  readonly #seen = new Map<string, Map<number, CopiedRecord[]>>()
  #reader: Child | null = null
  #server: Awaited<ReturnType<CrashServer['start']>>
  #onCommit: (() => void) | null = null
  #counts = { brokerKills: 0, copierKills: 0, stalls: 0 }

  private constructor(plan: CopyPlan, server: Awaited<ReturnType<CrashServer['start']>>) {
    this.#plan = plan
    this.#random = seededRandom(plan.seed)
    this.#server = server
    const shared = {
      bootstrap: server.bootstrap,
      source: SOURCE,
      targetPartitions: TARGET_PARTITIONS,
      transactionTimeoutMs: TRANSACTION_TIMEOUT_MS,
      sessionTimeoutMs: SESSION_TIMEOUT_MS,
      careless: plan.careless ?? false,
    }
    const onCommit = (): void => this.#onCommit?.()
    this.#pipelines = pipelinePlans(plan.python).map((each) => new Pipeline(each, SOURCE, shared, onCommit))
  }

  static async start(plan: CopyPlan): Promise<CopyRun> {
    const run = new CopyRun(plan, await plan.server.start())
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
    const { topicConfigs } = this.#plan.server
    await createTopic(bootstrap, SOURCE, SOURCE_PARTITIONS, topicConfigs)
    for (const { target } of this.#pipelines)
      await createTopic(bootstrap, target, TARGET_PARTITIONS, topicConfigs)
    const record = (event: CrashEvent): void => void this.#history.push(event)
    const target: WorkloadTarget = {
      bootstrap,
      topic: SOURCE,
      partitions: SOURCE_PARTITIONS,
      record,
      recordsPerTick: RECORDS_PER_TICK,
    }
    this.#producers.push(await millraceProducer(target))
    if (this.#plan.python !== null) {
      this.#producers.push(librdkafkaProducer(target, this.#plan.python))
      this.#startReader(this.#plan.python, bootstrap)
    }
    for (const pipeline of this.#pipelines) pipeline.start()
    await this.#progress()
  }

  #startReader(python: string, bootstrap: string): void {
    const topics = this.#pipelines.map(({ target }) => `${target}:${TARGET_PARTITIONS}`)
    const program = clientProgram('committed-reader.py', 'process/crash')
    this.#reader = new Child(python, [program, bootstrap, ...topics], {
      onLine: (line) => {
        const [topic = '', partition, offset, value = ''] = line.split(' ')
        const partitions = this.#seen.get(topic) ?? new Map<number, CopiedRecord[]>()
        this.#seen.set(topic, partitions)
        const records = partitions.get(Number(partition)) ?? []
        partitions.set(Number(partition), records)
        records.push({ offset: Number(offset), copy: parseCopy(value) })
      },
    })
  }

  /** Kills the broker, or a copier, or both. */
  async round(round: number): Promise<void> {
    const random = this.#random
    await sleep(random() * LOAD_MS_MAX)
    if (random() < STALL_PROBABILITY) this.#stallCopier()
    const victim = random()
    const sparesBroker = this.#plan.sparesBroker === true
    if (victim > 0.4 || sparesBroker) await this.#killCopier()
    if ((victim < 0.4 || victim > 0.85) && !sparesBroker) await this.#killBroker()
    if (round % ROUNDS_PER_PROGRESS !== 0) return
    await this.#progress()
    this.#plan.log?.(`round ${round} of ${this.#plan.rounds}: ${this.#describeCommits()}`)
  }

  async #killBroker(): Promise<void> {
    const random = this.#random
    await this.#server.kill()
    this.#counts.brokerKills++
    await sleep(random() * PAUSE_MS_MAX)
    if (random() < KILL_WHILE_STARTING_PROBABILITY) {
      await this.#plan.server.killWhileStarting(random() * STARTING_MS_MAX)
      this.#counts.brokerKills++
    }
    this.#server = await this.#plan.server.start()
  }

  async #killCopier(): Promise<void> {
    const { pipeline, slot, isAbandoned } = this.#chooseCopier()
    await pipeline.kill(slot, isAbandoned)
    this.#counts.copierKills++
  }

  #stallCopier(): void {
    const { pipeline, slot, isAbandoned } = this.#chooseCopier()
    const resume = pipeline.stall(slot, isAbandoned)
    setTimeout(resume, this.#random() * STALL_MS_MAX).unref()
    this.#counts.stalls++
  }

  #chooseCopier(): { pipeline: Pipeline; slot: number; isAbandoned: boolean } {
    const all = this.#pipelines.flatMap((pipeline) =>
      Array.from({ length: pipeline.plan.copiers }, (_, slot) => ({ pipeline, slot })),
    )
    return { ...all[Math.floor(this.#random() * all.length)]!, isAbandoned: this.#random() < 0.3 }
  }

  #describeCommits(): string {
    return this.#pipelines
      .map(({ plan, transactions }) => `${transactions} transactions by ${plan.name}`)
      .join(', ')
  }

  /** Resolves when each pipeline has committed something new. */
  async #progress(): Promise<void> {
    const before = this.#pipelines.map(({ transactions }) => transactions)
    const idle = () => this.#pipelines.filter(({ transactions }, index) => transactions === before[index])
    await new Promise<void>((resolve, reject) => {
      const timer = setTimeout(() => {
        const names = idle().map(({ plan, exitReasons }) => `${plan.name} (${describeExits(exitReasons)})`)
        const summary = `no transaction committed by ${names.join(', ')} in ${PROGRESS_MS} ms`
        reject(new Error([summary, ...idle().flatMap((pipeline) => pipeline.recentLogs())].join('\n')))
      }, PROGRESS_MS)
      this.#onCommit = () => {
        if (idle().length > 0) return
        clearTimeout(timer)
        this.#onCommit = null
        resolve()
      }
    })
  }

  /** Stops the producers, waits for the copiers to catch up, and checks the result. */
  async end(): Promise<CopyReport> {
    await Promise.all(this.#producers.splice(0).map((producer) => producer.stop()))
    for (const pipeline of this.#pipelines) await pipeline.killStalled()
    const observer = await Observer.open(this.#server.bootstrap, SOURCE)
    await observer.waitUntilSettled(this.#pipelines, QUIET_MS)
    for (const pipeline of this.#pipelines) {
      const late = await pipeline.stop(STOP_MS)
      if (late.length > 0) throw new Error(`copiers did not exit in ${STOP_MS} ms: ${late.join('\n')}`)
    }
    const seen = await this.#finishReader(observer)
    const state = await observer.finalState(this.#pipelines, seen)
    observer.close()
    const exitReasons = this.#pipelines.flatMap(({ plan, exitReasons: each }) =>
      [...each].map(([reason, count]): [string, number] => [`${plan.name}: ${reason}`, count]),
    )
    return {
      ...this.#counts,
      acknowledged: this.#history.filter(({ kind }) => kind === 'acked').length,
      transactions: new Map(this.#pipelines.map(({ plan, transactions }) => [plan.name, transactions])),
      exitReasons: new Map(exitReasons),
      violations: [...checkHistory(this.#history, state.source), ...checkCopies(state)],
    }
  }

  /** Lets the `read_committed` consumer catch up, stops it, and returns the records that it received. */
  async #finishReader(observer: Observer): Promise<Map<string, Map<number, CopiedRecord[]>> | null> {
    if (this.#reader === null) return null
    const endMs = performance.now() + STOP_MS
    for (const { target } of this.#pipelines) {
      for (const [partition, records] of await observer.readCopies(target)) {
        const consumedCount = (): number => this.#seen.get(target)?.get(partition)?.length ?? 0
        while (consumedCount() < records.length && performance.now() < endMs) await sleep(50)
      }
    }
    this.#reader.process.stdin!.end()
    const { code, stderr } = await this.#reader.exited
    if (code !== 0) throw new Error(`the reader exited with code ${code}: ${stderr}`)
    return this.#seen
  }

  /** Stops all remaining processes. */
  async close(): Promise<void> {
    for (const pipeline of this.#pipelines) await pipeline.killAll()
    await this.#reader?.kill('SIGKILL')
    await this.#server.stop()
  }
}

function describeExits(exitReasons: ReadonlyMap<string, number>): string {
  return [...exitReasons].map(([reason, count]) => `${count} times ${reason}`).join('; ')
}
