import type { Run } from '../../../sdk/javascript/src/generated/paths.ts'
import { YEAR_MS } from '../../../src/extensions/jobs/queue-settings.ts'
import type { JobCommand, JobReply, JobScan } from '../../../src/extensions/jobs/state/job-commands.ts'
import { decodeValue, type JobHeader } from '../../../src/extensions/jobs/state/job-values.ts'
import type { SchedulerCommand, SchedulerReply } from '../../../src/extensions/scheduler/state/commands.ts'
import type { StoredSchedule } from '../../../src/extensions/scheduler/state/schedules/schedule-store.ts'
import { RUNS_TOPIC } from '../../../src/model/formats/service-records.ts'
import { isRejected } from '../../../src/state-machine/pending-requests.ts'
import { checkRunHistory } from '../../support/checkers/run-history.ts'
import type { ClusterClient } from './cluster-client.ts'
import { type ClusterSimulation, PARTITIONS } from './cluster-simulation.ts'
import { COMMITTED, readPartition } from './consumers.ts'
import { Violation } from './violation.ts'

const KEY = 'schedules'
const TOPIC = 'ticks'
/** The queues that workers serve. Each has a schedule of the same name, and a partition of its own. */
const OVERLAP = { a: 'buffer_all', b: 'cancel_other', c: 'terminate_other' } as const
const QUEUES = Object.keys(OVERLAP)
/** How often the final check polls for the last reports of the queues. */
const SETTLE_POLLS_MAX = 100
const UNWRITTEN_ERROR = "failed to write the schedule run's record"
const STEP_MS = 5_000
const WORKERS = 4
const LEASE_MS = 3_000
const COMPLETE_PROBABILITY = 0.7

/**
 * The scheduler workload: one schedule writes to a topic, and workers execute the runs of others. Each
 * scheduled time must produce one record, no run may complete twice, and no queue may issue a token twice. The
 * history must end each run once, and agree with every completion that a queue has acknowledged.
 * `checkRunHistory` verifies the jobs and the overlap policies.
 */
export class ScheduleClients {
  readonly #simulation: ClusterSimulation
  readonly #tasks: Promise<void>[] = []
  readonly #tokens = new Set<string>()
  readonly #completed = new Set<string>()
  #createdMs = 0

  constructor(simulation: ClusterSimulation) {
    this.#simulation = simulation
  }

  start(isFinished: () => boolean): void {
    const owner = this.#simulation.newClient('scheduler')
    const ready = this.#setUp(owner)
    this.#tasks.push(ready)
    for (let index = 0; index < WORKERS; index++) {
      const client = this.#simulation.newClient(`w${index}`)
      const run = async (): Promise<void> => {
        await ready
        for (let number = 0; !isFinished(); number++)
          await this.#work(client, QUEUES[index % QUEUES.length]!, `w${index}-${number}`)
      }
      this.#tasks.push(run())
    }
    for (const task of this.#tasks) this.#simulation.spawn(task)
  }

  /** Pauses the schedule and checks its records. @throws Violation */
  async finish(): Promise<void> {
    await Promise.all(this.#tasks)
    const client = this.#simulation.newClient('reader')
    const paused = await submitToScheduler(this.#simulation, client, { kind: 'pause', id: TOPIC })
    const { progress } = (paused as { readonly state: { readonly schedule: StoredSchedule } }).state.schedule
    let ids: string[] = []
    while (ids.length < progress.runs) {
      await client.backOff()
      ids = (await this.#read(client)) ?? ids
    }
    const times = [...new Set(ids.map((id) => Date.parse(/@(.*?Z)/.exec(id)![1]!)))].sort((a, b) => a - b)
    // A time can fire again under a new ID, but only after a clock was set back.
    const distinctCount = this.#simulation.hasClockJumped ? new Set(ids).size : times.length
    // `sinceMs` is the leader's current time. A fast clock may have fired future runs and left gaps before
    // them. A slow clock may have done so before the schedule was created.
    const past = times.filter((at) => at > this.#createdMs && at <= progress.sinceMs)
    const wrong = past.findIndex((at, index) => at !== past[0]! + index * STEP_MS)
    if (wrong >= 0)
      throw new Violation(`schedules: the run at ${past[wrong - 1]} is followed by ${past[wrong]}`)
    const lastMs = past.length === ids.length ? (past.at(-1) ?? null) : progress.lastMs
    if (ids.length !== progress.runs || lastMs !== progress.lastMs || distinctCount !== ids.length)
      throw new Violation(`schedules: found ${distinctCount} runs, but ${progress.runs} were reported`)
    this.#simulation.countEvent('a run of a schedule')
    await this.#checkHistory(client)
  }

  async #checkHistory(client: ClusterClient): Promise<void> {
    for (let poll = 0; ; poll++) {
      const found = await readPartition(client, { topic: RUNS_TOPIC, partition: 0 }, COMMITTED)
      const outcomes = new Map<string, string>()
      const history = (found?.records ?? []).map(({ value }): Run => JSON.parse(value))
      for (const { run_id: id, state, ended_at: endedAt, error } of history) {
        // A run completes when it fires, and fails later if its topic is deleted before its record is written.
        const isUnwritten = outcomes.get(id) === 'completed' && error?.startsWith(UNWRITTEN_ERROR)
        if (outcomes.has(id) && !isUnwritten)
          throw new Violation(`schedules: ${id} became ${state} after it had ended`)
        if (endedAt !== null) outcomes.set(id, state)
      }
      const wrong = [...this.#completed].find((id) => outcomes.get(id) !== 'completed')
      if (wrong === undefined) return this.#checkJobs(client, history)
      if (poll === SETTLE_POLLS_MAX)
        throw new Violation(
          `schedules: a worker completed ${wrong}, but it is ${outcomes.get(wrong) ?? 'unfinished'}`,
        )
      await client.process.sleep(1_000)
    }
  }

  async #checkJobs(client: ClusterClient, history: readonly Run[]): Promise<void> {
    for (const [queue, policy] of Object.entries(OVERLAP)) {
      const found: { id: string; run_id: string }[] = []
      for (let before: number | null = 2 ** 46; before !== null; ) {
        const query: JobScan = { kind: 'list-jobs', queue, after: 0, before, limit: 1_000, values: 'errors' }
        const reply = await this.#simulation.callRandomBroker(({ jobs }) => jobs.port.query(queue, query))
        if (reply === null || isRejected(reply) || reply.kind !== 'jobs') await client.backOff()
        else {
          for (const { job, payload } of reply.jobs)
            found.push({ id: job.id, run_id: runIdOf(payload!.text) })
          before = reply.next
        }
      }
      const own = history.filter((run) => run.queue === queue)
      for (const detail of checkRunHistory(own, found, policy)) throw new Violation(`schedules: ${detail}`)
    }
  }

  async #setUp(client: ClusterClient): Promise<void> {
    await this.#simulation.ensureTopic(client, TOPIC, {})
    const pattern = `@every ${STEP_MS / 1_000}s`
    const misfire = { policy: 'fire_all', max: 10_000 } as const
    const schedules = [
      { id: TOPIC, definition: { pattern, misfire, target: { topic: TOPIC } }, endMs: null },
      ...Object.entries(OVERLAP).map(([id, overlap]) => ({
        id,
        definition: { pattern, target: { queue: id }, overlap },
        endMs: null,
      })),
    ]
    for (const queue of QUEUES)
      while (
        (await this.#submitToQueue({ kind: 'put-queue', queue, settings: { retention_ms: YEAR_MS } })) ===
        null
      )
        await client.backOff()
    for (; ; await client.backOff()) {
      const reply = await submitToScheduler(this.#simulation, client, { kind: 'put', schedules })
      if (reply.kind !== 'put') continue
      const { sinceMs, setBackFromMs } = reply.states[0]!.schedule.progress
      this.#createdMs = setBackFromMs ?? sinceMs
      return
    }
  }

  /** Leases a run, then completes or abandons it. */
  async #work({ process }: ClusterClient, queue: string, owner: string): Promise<void> {
    const take = { id: owner, owner, leaseMs: LEASE_MS, countMax: 1, waitMs: 2_000 }
    const leased = await this.#submitToQueue({ kind: 'poll', queue, reports: [], take })
    if (leased?.kind !== 'polled' || !leased.jobs[0]?.payload.text)
      return process.sleep(this.#simulation.profile.pauseMs * process.random())
    const { id, token, payload } = leased.jobs[0]!
    if (this.#tokens.has(`${queue} ${token}`))
      throw new Violation(`schedules: token ${token} was issued twice`)
    this.#tokens.add(`${queue} ${token}`)
    await process.sleep(process.random() * LEASE_MS * 1.2)
    if (process.random() > COMPLETE_PROBABILITY) return
    const reports = [{ id, token, action: 'complete' } as const]
    const reply = await this.#submitToQueue({ kind: 'poll', queue, reports })
    if (reply?.kind !== 'polled' || reply.statuses[0] !== 'ok') return
    const runId = runIdOf(payload.text)
    if (this.#completed.has(runId)) throw new Violation(`schedules: ${runId} completed twice`)
    this.#completed.add(runId)
    this.#simulation.countEvent('a worker completes a run')
  }

  /** Returns null if the command was rejected or got no reply. */
  async #submitToQueue(command: JobCommand): Promise<JobReply | null> {
    const reply = await this.#simulation.callRandomBroker(({ jobs }) =>
      jobs.port.submit(command.queue, command),
    )
    return reply === null || isRejected(reply) ? null : reply
  }

  /** Returns the run IDs of all records, or null if a partition cannot be read now. */
  async #read(client: ClusterClient): Promise<string[] | null> {
    const ids: string[] = []
    for (let partition = 0; partition < PARTITIONS; partition++) {
      const target = { topic: TOPIC, partition }
      const found = await readPartition(client, target, COMMITTED)
      if (found === null) return null
      for (const { value } of found.records) ids.push(value)
    }
    return ids
  }
}

function runIdOf(payloadText: string | Buffer | null): string {
  return decodeValue<JobHeader>(payloadText)[0].run!.id
}

/** Submits a command to random brokers until one returns a reply. */
export async function submitToScheduler(
  simulation: ClusterSimulation,
  client: ClusterClient,
  command: SchedulerCommand,
): Promise<SchedulerReply> {
  for (;;) {
    const reply = await simulation.callRandomBroker(({ schedules }) => schedules.port.submit(KEY, command))
    if (reply !== null && !isRejected(reply)) return reply
    await client.backOff()
  }
}
