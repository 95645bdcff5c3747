import type { Cluster } from '../../../../src/kafka-client/cluster.ts'
import type { JobHistory, JobPayload } from '../../../support/checkers/job-history.ts'
import { DEAD_LETTER_TOPIC, JobWorkload, sendJobRequest } from '../../../support/checkers/job-workload.ts'
import { openCluster } from '../../../support/clients/connect-kafka-client.ts'
import { createTopic } from '../../../support/clients/create-topic.ts'
import { sleep } from '../../../support/runtime/wait.ts'
import { readCommittedRecords } from '../committed-records.ts'
import type { SendRequest } from '../http-request.ts'
import type { ServiceWorkload, ServiceWorkloadContext } from '../service-workload.ts'

const POLL_MS = 500
const DEAD_LETTER_POLLS_MAX = 40
export const FULL_LOAD = { pauseMs: 100, fillerBytes: 250_000 }
const LIGHT_LOAD = { pauseMs: 800, fillerBytes: 20_000 }

/**
 * Creates the job workload for real brokers. By default, its filler jobs cause a checkpoint every few seconds.
 * Once `abandoned` fires, its requests never settle, which ends all retries.
 */
export function httpJobWorkload(send: SendRequest, abandoned?: AbortSignal, load = FULL_LOAD): JobWorkload {
  const { random } = Math
  return new JobWorkload({
    ...load,
    random,
    sleep,
    nowMs: Date.now,
    send: (request) => (abandoned?.aborted ? new Promise(() => {}) : sendJobRequest(send, request)),
  })
}

/** Starts the job workload at a lower rate, so that it can share two cores with other workloads. */
export async function startJobWorkload({
  bootstrap,
  send,
  steadyPauseMs = 0,
}: ServiceWorkloadContext): Promise<ServiceWorkload> {
  const abandonment = new AbortController()
  const load = { ...LIGHT_LOAD, pauseMs: LIGHT_LOAD.pauseMs + steadyPauseMs / 2 }
  // Completions are too rare to show progress: few leases outlast the requests that hang at an isolated broker.
  let completed = 0
  const sendAndCount: SendRequest = async (method, path, options) => {
    const reply = await send(method, path, options)
    if (method === 'POST' && reply !== null && reply.status < 300) completed++
    return reply
  }
  const workload = httpJobWorkload(sendAndCount, abandonment.signal, load)
  const { history } = workload
  await createTopic(bootstrap, DEAD_LETTER_TOPIC, 1)
  await workload.createQueues()
  let isStopped = false
  const running = workload.run(() => isStopped)
  return {
    get completed() {
      return completed
    },
    async settle() {
      isStopped = true
      await running
      if (history.violations().length > 0) return
      await workload.drain()
      if (history.violations().length > 0) return
      const cluster = await openCluster(bootstrap)
      history.checkDeadLetters(await readDeadLetters(cluster, history).finally(() => cluster.close()))
    },
    check: async () => history.violations(),
    abandon: () => abandonment.abort(),
  }
}

/** Waits for the expected number of dead letters, then reads once more to catch duplicates. */
export async function readDeadLetters(cluster: Cluster, history: JobHistory): Promise<readonly JobPayload[]> {
  const expected = history.acknowledgedJobs().filter(({ finalState }) => finalState === 'failed').length
  const read = async (): Promise<readonly JobPayload[]> => {
    await sleep(POLL_MS)
    const records = await readCommittedRecords(cluster, DEAD_LETTER_TOPIC, ({ value }) =>
      JSON.parse(String(value)),
    )
    return records.get(0)!
  }
  for (let poll = 0; poll < DEAD_LETTER_POLLS_MAX; poll++) if ((await read()).length >= expected) break
  return await read()
}
