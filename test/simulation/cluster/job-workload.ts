import { serviceTopic } from '../../../src/broker/metadata/internal-topics.ts'
import type { SendRequest } from '../../process/crash/http-request.ts'
import type { JobPayload } from '../../support/checkers/job-history.ts'
import {
  DEAD_LETTER_TOPIC,
  type JobRequest,
  JobWorkload,
  sendJobRequest,
} from '../../support/checkers/job-workload.ts'
import { JOB_PARTITIONS } from './broker-host.ts'
import type { ClusterClient } from './cluster-client.ts'
import type { ClusterSimulation } from './cluster-simulation.ts'
import { COMMITTED, EARLIEST, offsetOf, readPartition } from './consumers.ts'
import { toAnySocket } from './socket-calls.ts'
import { Violation } from './violation.ts'

/** The rules that compare the times of clients and brokers. */
const CLOCK_RULES = ['early', 'rate', 'group-rate']
const FILLER_BYTES = 4 * 1024
/** The time for the dead letters of the last jobs to be written. */
const DEAD_LETTERS_MS = 10_000
/** A job whose delay outlasts the run and any step of all clocks. */
const REMINDER = { payload: 1, delay_ms: 12 * 3_600_000, deduplication_id: 'reminder' }

/** The job workload. Clients call the HTTP routes of random brokers over WebSockets. */
export class JobClients {
  readonly #simulation: ClusterSimulation
  readonly #client: ClusterClient
  readonly #workload: JobWorkload
  readonly #send: SendRequest
  #running = Promise.resolve()

  constructor(simulation: ClusterSimulation) {
    this.#simulation = simulation
    this.#client = simulation.newClient('jobs')
    this.#send = toAnySocket(simulation, 'jobs')
    const { process } = this.#client
    this.#workload = new JobWorkload({
      pauseMs: simulation.profile.pauseMs,
      fillerBytes: FILLER_BYTES,
      random: () => process.random(),
      nowMs: () => simulation.clock.nowMs,
      sleep: (ms) => process.sleep(ms),
      send: (request) => sendJobRequest(this.#send, request),
    })
  }

  start(isFinished: () => boolean): void {
    const run = async (): Promise<void> => {
      await this.#simulation.ensureTopic(this.#client, DEAD_LETTER_TOPIC, {}, 1)
      await this.#workload.createQueues()
      await this.#call({ method: 'PUT', path: 'queues/reminders' })
      await this.#call({ method: 'POST', path: 'queues/reminders/jobs', body: REMINDER })
      await Promise.all([this.#workload.run(isFinished), this.#countTrims(isFinished)])
    }
    this.#running = run()
    this.#simulation.spawn(this.#running)
  }

  /** Drains the queues, then checks the history. @throws Violation */
  async finish(): Promise<void> {
    const simulation = this.#simulation
    const { history } = this.#workload
    await this.#running
    this.#throwOnViolation()
    await this.#workload.drain()
    // If the drain found corrupt payloads, the dead letters may not parse, and that error would hide the finding.
    this.#throwOnViolation()
    await this.#client.process.sleep(DEAD_LETTERS_MS)
    const { jobs } = await this.#call({ method: 'POST', path: 'queues/reminders/take' })
    if (jobs?.length !== 0) throw new Violation('jobs: a wrong clock ended a delay of 12 hours')
    history.checkDeadLetters(await this.#readDeadLetters())
    this.#throwOnViolation()
    for (const [name, count] of Object.entries(history.counts)) simulation.counts.set(`jobs: ${name}`, count)
  }

  /** Sends a request until it succeeds. */
  async #call(request: JobRequest): Promise<{ readonly jobs?: readonly unknown[] }> {
    for (; ; await this.#client.backOff()) {
      const reply = await sendJobRequest(this.#send, request)
      if (reply !== null && reply.status < 300) return reply.body as object
    }
  }

  #throwOnViolation(): void {
    for (const { rule, detail } of this.#workload.history.violations())
      if (!CLOCK_RULES.includes(rule) || !this.#simulation.hasClockJumped)
        throw new Violation(`jobs: ${rule}: ${detail}`)
  }

  async #countTrims(isFinished: () => boolean): Promise<void> {
    const topic = serviceTopic('jobs')
    const lastStarts = Array.from({ length: JOB_PARTITIONS }, () => 0)
    for (; !isFinished(); await this.#client.process.sleep(1_000))
      for (const [partition, lastStart] of lastStarts.entries()) {
        const start = (await offsetOf(this.#client, { topic, partition }, EARLIEST)) ?? 0
        if (start > lastStart) this.#simulation.countEvent('jobs: logTrims')
        lastStarts[partition] = Math.max(lastStart, start)
      }
  }

  async #readDeadLetters(): Promise<readonly JobPayload[]> {
    for (; ; await this.#client.backOff()) {
      const found = await readPartition(this.#client, { topic: DEAD_LETTER_TOPIC, partition: 0 }, COMMITTED)
      if (found !== null)
        return found.records.map(({ value }) => JSON.parse(Buffer.from(value, 'latin1').toString() || 'null'))
    }
  }
}
