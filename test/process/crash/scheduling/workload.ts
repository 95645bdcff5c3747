import type { Run } from '../../../../sdk/javascript/src/generated/paths.ts'
import { serviceTopic } from '../../../../src/broker/metadata/internal-topics.ts'
import type { ConsumedRecord } from '../../../../src/kafka-client/record.ts'
import { RUNS_TOPIC } from '../../../../src/model/formats/service-records.ts'
import { openCluster } from '../../../support/clients/connect-kafka-client.ts'
import { createTopic } from '../../../support/clients/create-topic.ts'
import { sleep } from '../../../support/runtime/wait.ts'
import { readCommittedRecords } from '../committed-records.ts'
import type { ServiceWorkload, ServiceWorkloadContext } from '../service-workload.ts'
import type { Violation } from '../violations.ts'
import { checkDeliveries, type DeliveredRecord, type DueRecord } from './checker.ts'
import { DelayProducers } from './delay-producers.ts'
import { runsOf, type ScheduleLifetime } from './expected-schedule-runs.ts'
import { ScheduleClients } from './schedule-clients.ts'

/** The workload for delayed records and schedules. */
export interface SchedulingWorkload extends ServiceWorkload {
  /** Delayed records that were acknowledged. */
  readonly delayed: number
  /** Delayed records in aborted transactions. */
  readonly aborted: number
  /** The number of required schedule runs. */
  readonly runs: number
}

const PARTITIONS = 3
const DELAY_TOPIC = 'later'
const TARGET = 'now'
const JOBS = 'jobs'
/** The topics whose leaders are killed: the service logs, the delay topic and the targets. */
export const DUE_TOPICS = [serviceTopic('delayed'), serviceTopic('scheduler'), DELAY_TOPIC, TARGET, JOBS]
/** The topics that the checker reads. */
export const SCHEDULING_TOPICS = [TARGET, JOBS, RUNS_TOPIC]
const SETTLE_MS_MAX = 60_000
const SETTLE_POLL_MS = 1_000
/** The largest clock skew. */
const CLOCK_ERROR_MS_MAX = 3_600_000
/** The time within which the scheduler detects that a clock was set back. */
const CLOCK_NOTICED_MS = 10_000

/**
 * Starts clients that produce delayed records and create schedules. Each record and run must be delivered
 * exactly once, and each run must appear once in the run history.
 */
export async function startSchedulingWorkload({
  bootstrap,
  http,
  random,
  timeline,
  steadyPauseMs,
}: ServiceWorkloadContext): Promise<SchedulingWorkload> {
  const configs = { 'min.insync.replicas': '2' }
  await createTopic(bootstrap, TARGET, PARTITIONS, configs)
  await createTopic(bootstrap, JOBS, PARTITIONS, configs)
  await createTopic(bootstrap, DELAY_TOPIC, PARTITIONS, { ...configs, 'delayed.target': TARGET })
  const scheduleClients = new ScheduleClients(http, JOBS, random, steadyPauseMs)
  const writers = await DelayProducers.start(bootstrap, DELAY_TOPIC, random, steadyPauseMs)
  scheduleClients.start()
  /**
   * Returns the clock error to tolerate for a schedule, or 0. A schedule that existed during clock skew may
   * have extra or skipped runs.
   */
  const errorMsOf = ({ putMs, deletedMs }: ScheduleLifetime): number =>
    timeline.clockSkews.some(({ fromMs, toMs }) => fromMs <= deletedMs && putMs <= toMs + CLOCK_NOTICED_MS)
      ? CLOCK_ERROR_MS_MAX
      : 0
  let runs: readonly DueRecord[] = []
  const violations: Violation[] = []
  return {
    get completed() {
      return writers.completed + scheduleClients.completed
    },
    get delayed() {
      return writers.completed
    },
    get aborted() {
      return writers.aborted
    },
    get runs() {
      return runs.filter(({ isRequired }) => isRequired).length
    },
    async settle() {
      await Promise.all([writers.stop(), scheduleClients.stop()])
      runs = scheduleClients.lifetimes.flatMap((lifetime) => [...runsOf(lifetime, errorMsOf(lifetime))])
      violations.push(
        ...(await checkWhenSettled(bootstrap, TARGET, writers.due, (record) =>
          toDelivery(String(record.value), record),
        )),
        ...(await checkWhenSettled(bootstrap, JOBS, runs, (record) =>
          toDelivery(headerOf(record, 'run-id'), record),
        )),
        ...(await checkWhenSettled(bootstrap, RUNS_TOPIC, runs, parseHistoryRecord)),
      )
    },
    check: async () => violations,
    abandon: () => scheduleClients.abandon(),
  }
}

/**
 * Polls the topic until nothing is missing or the timeout expires, then reads once more to catch duplicates.
 */
async function checkWhenSettled(
  bootstrap: string,
  topic: string,
  due: readonly DueRecord[],
  parse: (record: ConsumedRecord) => DeliveredRecord | null,
): Promise<readonly Violation[]> {
  const compare = async () => checkDeliveries(due, await readDelivered(bootstrap, topic, parse))
  const endMs = performance.now() + SETTLE_MS_MAX
  while ((await compare()).some(({ rule }) => rule === 'missing') && performance.now() < endMs)
    await sleep(SETTLE_POLL_MS)
  await sleep(SETTLE_POLL_MS)
  return await compare()
}

async function readDelivered(
  bootstrap: string,
  topic: string,
  parse: (record: ConsumedRecord) => DeliveredRecord | null,
): Promise<DeliveredRecord[]> {
  const cluster = await openCluster(bootstrap)
  try {
    const read = await readCommittedRecords(cluster, topic, parse)
    return [...read.values()].flat().filter((record) => record !== null)
  } finally {
    cluster.close()
  }
}

function toDelivery(name: string, record: ConsumedRecord): DeliveredRecord {
  return {
    name,
    scheduledForMs: Date.parse(headerOf(record, 'scheduled-for')),
    firedAtMs: Date.parse(headerOf(record, 'fired-at')),
    timestampMs: record.timestampMs,
  }
}

/**
 * Parses a record of the scheduler's run history. This workload's runs finish immediately, so each has one record.
 * Returns null for a run that targets a queue.
 */
function parseHistoryRecord({ key, value, timestampMs }: ConsumedRecord): DeliveredRecord | null {
  const run = JSON.parse(String(value)) as Run
  if (run.queue !== null) return null
  return {
    name: String(key),
    scheduledForMs: Date.parse(run.scheduled_for),
    firedAtMs: Date.parse(run.fired_at),
    timestampMs,
  }
}

function headerOf({ headers }: ConsumedRecord, name: string): string {
  return String(headers.find(({ key }) => key === name)?.value)
}
