import assert from 'node:assert/strict'
import { encodeBatch } from '../../../../src/protocol/records.ts'
import { isRejected } from '../../../../src/state-machine/pending-requests.ts'
import type { MemoryFileSystem } from '../../../../src/storage/files/memory-file-system.ts'
import { writeKey, writeValue } from '../../../process/crash/history.ts'
import { checkWordCount } from '../../../process/crash/service/checker.ts'
import { readState } from '../../../process/crash/service/final-state.ts'
import type { SentCommand } from '../../../process/crash/service/history.ts'
import { SIZES, SOURCE, TARGET } from '../../../process/crash/service/settings.ts'
import { produce } from '../../../support/clients/kafka-request-helpers.ts'
import type { WireClient } from '../../../support/clients/wire-client.ts'
import { wordCountService } from '../../../support/fakes/word-count-service.ts'
import type { Trial } from './fault-scenario.ts'
import { failOnce, ServiceHarness } from './service-harness.ts'

const MACHINES = 2
const SOURCE_PARTITIONS = 2
const ROUNDS = 6
const ROUND_MS = 100
const WORDS = ['w0', 'w1', '-w4']
/** The number of clock steps within which the service must converge. */
const CONVERGENCE_STEPS_MAX = 100
const CONVERGENCE_STEP_MS = 1_000
/** Long enough for any duplicate write to appear. */
const QUIET_MS = 20_000

/**
 * Restarts the word count service after one disk fault. Every committed input must be counted and emitted
 * exactly once.
 */
export const serviceFaults: Trial = {
  name: 'one disk fault in the word count service',
  run: (random) => failOnce(random, (disk) => ServiceRun.run(disk)),
}

/** A broker that hosts the word count service, and its clients. */
class ServiceRun {
  readonly commands: SentCommand[] = []
  readonly #harness = new ServiceHarness()
  #service = wordCountService(MACHINES)
  /** A logical clock that orders requests and responses. */
  #now = 0
  #sequence = 0
  operationCount = 0

  /** Runs the workload with one disk fault. Operations are counted from the end of topic creation. */
  static async run(disk: Parameters<ServiceHarness['startFaultInjection']>[0]): Promise<ServiceRun> {
    const run = new ServiceRun()
    const harness = run.#harness
    const client = await run.#start()
    for (const [topic, partitions] of [
      [SOURCE, SOURCE_PARTITIONS],
      [TARGET, 1],
    ] as const)
      await harness.settled(harness.broker.createTopic(client, topic, {}, partitions))
    harness.startFaultInjection(disk)
    for (let round = 0; round < ROUNDS; round++) await run.#round(client, round)
    run.operationCount = harness.stopFaultInjection()
    return run
  }

  async checkAfter(ending: 'crash' | 'kill'): Promise<void> {
    const harness = this.#harness
    await this.#start(harness.broker.fileSystem[ending]())
    for (let step = 0; (await this.#violations()).length > 0; step++) {
      assert(step < CONVERGENCE_STEPS_MAX, JSON.stringify(await this.#violations()))
      await harness.advance(CONVERGENCE_STEP_MS)
    }
    await harness.advance(QUIET_MS)
    assert.deepEqual(await this.#violations(), [])
    await harness.settled(harness.broker.stop())
  }

  #start(fileSystem?: MemoryFileSystem): Promise<WireClient> {
    this.#service = wordCountService(MACHINES)
    const { open } = this.#service
    const service = {
      ...this.#service,
      open: (context: Parameters<typeof open>[0]) => open({ ...context, sizes: SIZES }),
    }
    return this.#harness.start(service, fileSystem)
  }

  /** Concurrently produces records, submits commands and schedules a timer. */
  async #round(client: WireClient, round: number): Promise<void> {
    const requests: Promise<unknown>[] = []
    for (let partition = 0; partition < SOURCE_PARTITIONS; partition++) {
      const written = { producer: 'p', partition, sequence: this.#sequence++ }
      const records = [{ key: Buffer.from(writeKey(written)), value: Buffer.from(writeValue(written)) }]
      requests.push(produce(client, SOURCE, encodeBatch({ records }), { index: partition }))
    }
    for (const word of WORDS) requests.push(this.#submit(word, round + 1, null))
    requests.push(this.#submit(`later${round}`, 1, this.#harness.environment.wallMs() + 2 * ROUND_MS))
    await this.#harness.settled(Promise.all(requests))
    await this.#harness.advance(ROUND_MS)
  }

  async #submit(word: string, by: number, dueMs: number | null): Promise<void> {
    const command: SentCommand = { word, by, dueMs, sentAt: this.#now++, response: null }
    this.commands.push(command)
    const reply = await this.#service.port.submit(
      word,
      dueMs === null ? { kind: 'add', word, by } : { kind: 'later', word, dueMs },
    )
    if (!isRejected(reply)) command.response = { at: this.#now++, count: reply.count }
  }

  async #violations() {
    const { commands } = this
    const counts = async (words: ReadonlySet<string>): Promise<Map<string, number>> => {
      const found = new Map<string, number>()
      for (const word of words) {
        const reply = await this.#service.port.query(word, { word })
        found.set(word, isRejected(reply) ? Number.NaN : reply.count)
      }
      return found
    }
    const state = await this.#harness.settled(
      readState(
        `127.0.0.1:${this.#harness.broker.port}`,
        { commands, counts },
        this.#harness.environment.wallMs(),
      ),
    )
    return checkWordCount(commands, state, MACHINES)
  }
}
