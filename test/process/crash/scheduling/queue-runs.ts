import type { ListedJob } from '../../../../sdk/javascript/src/generated/models.ts'
import type { Run } from '../../../../sdk/javascript/src/generated/paths.ts'
import { Millrace } from '../../../../sdk/javascript/src/millrace.ts'
import { OVERLAP_POLICIES } from '../../../../src/extensions/scheduler/definition.ts'
import { RUNS_TOPIC } from '../../../../src/model/formats/service-records.ts'
import { checkRunHistory } from '../../../support/checkers/run-history.ts'
import { openCluster } from '../../../support/clients/connect-kafka-client.ts'
import { sleep } from '../../../support/runtime/wait.ts'
import { readCommittedRecords } from '../committed-records.ts'
import type { ServiceWorkload, ServiceWorkloadContext } from '../service-workload.ts'
import { Violations } from '../violations.ts'

/** Longer than the period of the schedules, so that runs overlap. */
const WORK_MS_MAX = 1_800
const FAILURE_PROBABILITY = 0.3
const SETTLE_MS_MAX = 120_000
const SETTLE_POLL_MS = 500

/**
 * Starts a schedule, a queue and a worker for each overlap policy, named after it. Each run must give exactly one
 * job and end as that job does. Only the jobs of `allow_all` may overlap. `completed` counts the checked jobs.
 */
export async function startQueueRuns({
  bootstrap,
  http,
  random,
}: ServiceWorkloadContext): Promise<ServiceWorkload> {
  const millrace = new Millrace({
    url: http.map((address) => `http://${address}`),
    retryTimeoutMs: SETTLE_MS_MAX,
  })
  const violations = new Violations()
  let jobCount = 0
  let workMsMax = WORK_MS_MAX
  let hasStarted = false
  const work = async () => {
    hasStarted = true
    await sleep(random() * workMsMax)
    if (random() < FAILURE_PROBABILITY) throw new Error('failed on purpose')
  }
  for (const queue of OVERLAP_POLICIES) {
    await millrace.queues.set(queue, {
      retry: { attempts: 2, delayMs: 50 },
      retentionJobs: 1_000_000,
      failedRetentionJobs: 1_000_000,
    })
    await millrace.schedules.set(queue, { pattern: '@every 1s', overlap: queue, target: { queue } })
    millrace.jobs.worker(queue, work, { concurrency: 8, leaseMs: 2_000, onError() {}, onOutcome() {} })
  }
  // The first run creates the topic of the messages, whose leader the harness looks up.
  while (!hasStarted) await sleep(SETTLE_POLL_MS)
  return {
    get completed() {
      return jobCount
    },
    // biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
    async settle() {
      workMsMax = 0
      let runCount = 0
      for (const id of OVERLAP_POLICIES) runCount += (await millrace.schedules.pause(id)).state.runs
      let history: Run[] = []
      const ended = () => history.filter((run) => run.ended_at !== null)
      for (
        const endMs = performance.now() + SETTLE_MS_MAX;
        ended().length < runCount && performance.now() < endMs;
      ) {
        await sleep(SETTLE_POLL_MS)
        history = await readQueueRuns(bootstrap)
      }
      if (ended().length !== runCount)
        violations.report('run-outcome', `${ended().length} of ${runCount} runs ended`)
      const outcomes = new Map(ended().map((run) => [run.run_id, run.state]))
      for (const policy of OVERLAP_POLICIES) {
        const jobs: ListedJob[] = []
        for await (const job of millrace.jobs.list(policy)) jobs.unshift(job)
        jobCount += jobs.length
        const own = history.filter((run) => run.queue === policy)
        for (const detail of checkRunHistory(
          own,
          jobs.map(({ id, runId }) => ({ id, run_id: runId })),
          policy,
        ))
          violations.report('run-history', detail)
        for (const [index, { id, runId, state, enqueuedAt }] of jobs.entries()) {
          if (outcomes.get(runId!) !== state)
            violations.report('run-outcome', `job ${id} is ${state}, unlike ${runId}`)
          if (policy !== 'allow_all' && enqueuedAt < (jobs[index - 1]?.endedAt ?? ''))
            violations.report('overlap', `the job of ${runId} overlaps the previous one`)
        }
      }
    },
    check: async () => violations.list(),
    abandon: () => void millrace.close(),
  }
}

async function readQueueRuns(bootstrap: string): Promise<Run[]> {
  const cluster = await openCluster(bootstrap)
  const read = readCommittedRecords(cluster, RUNS_TOPIC, ({ value }): Run => JSON.parse(String(value)))
  return [...(await read.finally(() => cluster.close())).values()].flat().filter((run) => run.queue !== null)
}
