import { appendFileSync } from 'node:fs'
import { join } from 'node:path'
import { fetchJavaClient, JVM_FAST_START_FLAGS } from '../../../support/clients/client-generator.ts'
import { openCluster } from '../../../support/clients/connect-kafka-client.ts'
import { createTopic } from '../../../support/clients/create-topic.ts'
import { clientProgram, findJava } from '../../../support/clients/external-clients.ts'
import { Child } from '../../../support/runtime/child-process.ts'
import { sleep } from '../../../support/runtime/wait.ts'
import { readCommittedRecords, topicEnds } from '../committed-records.ts'
import type { MillraceCrashPlan } from '../crashing-broker.ts'
import { parseValue } from '../history.ts'
import type { Violation } from '../violations.ts'
import { checkSwitch, type ProducerEvent } from './checker.ts'
import type { StableAddresses } from './stable-addresses.ts'

export const PRODUCED_TOPIC = 'orders'
/** Transactions omit the last one, because an open transaction keeps the latest batches out of a mirror. */
const PARTITIONS = 3
const POLL_MS = 200
const PROGRESS_MS_MAX = 120_000
/** The time in which the producers report the last responses of the old cluster. */
const DISCONNECTED_MS = 1_000

export interface SwitchPlan extends MillraceCrashPlan {
  /** An interpreter with librdkafka, if there is one. */
  readonly python: string | null
}

/**
 * Idempotent and transactional producers of Java and librdkafka, whose processes outlive every switch between two
 * sites. The programs print "KIND PRODUCER UNIX_MS", and then "PARTITION SEQUENCE [OFFSET]" for a `ProducerEvent`, or
 * the cause of an `error` or a `fatal` error. The lines are kept in `producers.log`.
 */
export class SurvivingProducers {
  readonly violations: Violation[] = []
  /** Also counts the errors by producer and cause. Each fatal one stands for a new producer instance. */
  readonly counts: Record<string, number> = {}
  readonly #addresses: StableAddresses
  readonly #plan: SwitchPlan
  readonly #children: Child[] = []
  readonly #names: string[] = []
  #history: ProducerEvent[] = []

  constructor(plan: SwitchPlan, addresses: StableAddresses) {
    this.#plan = plan
    this.#addresses = addresses
  }

  /** Creates the topic, and starts the clients that are installed. */
  async start(): Promise<void> {
    const { python, log } = this.#plan
    await createTopic(this.#addresses.bootstrap, PRODUCED_TOPIC, PARTITIONS)
    if (python !== null) this.#spawn('librdkafka', 'py', python, [])
    if (findJava().missing) log?.(`without ${findJava().title}`)
    else this.#spawn('java', 'java', 'java', [...JVM_FAST_START_FLAGS, '-cp', await fetchJavaClient()])
    await this.#waitForProgress(0)
  }

  #spawn(name: string, extension: string, command: string, flags: readonly string[]): void {
    const program = clientProgram(`surviving-producers.${extension}`, 'process/crash')
    const args = [...flags, program, this.#addresses.bootstrap, PRODUCED_TOPIC, `${PARTITIONS}`]
    this.#names.push(name, `${name}tx`)
    this.#children.push(new Child(command, args, { onLine: (line) => this.#record(line) }))
  }

  #record(line: string): void {
    appendFileSync(join(this.#plan.directory, 'producers.log'), `${line}\n`)
    const [kind, producer = '', ms, ...fields] = line.split(' ')
    if (kind === 'sent' || kind === 'acked' || kind === 'aborted') {
      const [partition, sequence, offset = -1] = fields.map(Number)
      this.#history.push({
        kind,
        producer,
        ms: Number(ms),
        partition: partition!,
        sequence: sequence!,
        offset,
      })
      this.#count(kind)
    } else this.#count(`${kind} ${producer}: ${fields.join(' ')}`)
  }

  #count(name: string, count = 1): void {
    this.counts[name] = (this.counts[name] ?? 0) + count
  }

  /**
   * Moves the producers to a promoted site, waits until all write there, and checks its records. Those that the old
   * site has acknowledged since `lossFromMs` may be missing. Resolves to their number.
   */
  async moveTo(site: number, bootstrap: string, lossFromMs: number): Promise<number> {
    this.#addresses.disconnect()
    await sleep(DISCONNECTED_MS)
    const movedMs = Date.now()
    this.#addresses.pointAt(site)
    await this.#waitForProgress(movedMs)
    const times = { lossFromMs, movedMs, readMs: Date.now() }
    const log = await readLog(bootstrap)
    const { violations, lost } = checkSwitch(this.#history, log, times)
    this.violations.push(...violations)
    this.#history = this.#history.filter((event) => !lost.has(event))
    this.#count('lost', lost.size)
    return lost.size
  }

  async #waitForProgress(sinceMs: number): Promise<void> {
    for (const endMs = Date.now() + PROGRESS_MS_MAX; ; await sleep(POLL_MS)) {
      const acked = this.#history.filter(({ kind, ms }) => kind === 'acked' && ms >= sinceMs)
      const partitionsOf = (name: string) =>
        new Set(acked.filter(({ producer }) => producer === name).map(({ partition }) => partition))
      const stalled = this.#names.filter(
        (name) => partitionsOf(name).size < PARTITIONS - (name.endsWith('tx') ? 1 : 0),
      )
      if (stalled.length === 0) return
      if (Date.now() < endMs) continue
      const output = [JSON.stringify(this.counts), ...this.#children.map(({ stderr }) => stderr)].join('\n')
      throw new Error(
        `${stalled.join(', ')} did not write to every partition in ${PROGRESS_MS_MAX} ms: ${output}`,
      )
    }
  }

  async close(): Promise<void> {
    await Promise.all(this.#children.map((child) => child.kill('SIGKILL')))
  }
}

/** Reads the committed records, after the transactions that are open now have ended. */
async function readLog(bootstrap: string) {
  const cluster = await openCluster(bootstrap)
  try {
    const ends = await topicEnds(cluster, PRODUCED_TOPIC, 0)
    for (const endMs = Date.now() + PROGRESS_MS_MAX; ; await sleep(POLL_MS)) {
      const stable = await topicEnds(cluster, PRODUCED_TOPIC, 1)
      if ([...ends].every(([partition, end]) => stable.get(partition)! >= end)) break
      if (Date.now() > endMs) throw new Error(`a transaction stayed open for ${PROGRESS_MS_MAX} ms`)
    }
    return await readCommittedRecords(cluster, PRODUCED_TOPIC, ({ offset, value }) => ({
      offset,
      written: parseValue(String(value)),
    }))
  } finally {
    cluster.close()
  }
}
