import type { Run } from '../../../../sdk/javascript/src/generated/paths.ts'
import { Millrace } from '../../../../sdk/javascript/src/millrace.ts'
import { RUNS_TOPIC } from '../../../../src/model/formats/service-records.ts'
import { openCluster } from '../../../support/clients/connect-kafka-client.ts'
import { sleep } from '../../../support/runtime/wait.ts'
import { readCommittedRecords } from '../../crash/committed-records.ts'
import type { ServiceWorkload, ServiceWorkloadContext } from '../../crash/service-workload.ts'
import { Violations } from '../../crash/violations.ts'
import { eventually } from '../workloads/workload.ts'

/** Each name is a counter, a queue and a schedule. Their hashes cover four partitions. */
const NAMES = ['a', 'b', 'c', 'd']
const NAMESPACE = 'sdk'
const PAUSE_MS_MAX = 1_500
/** The number of concurrent increments of each counter, which the SDK batches per leader. */
const BURST = 3
const RETRY_MS_MAX = 120_000
const SETTLE_MS_MAX = 60_000
const SCHEDULE = {
  pattern: '@manually',
  overlap: 'allow_all',
} as const

/**
 * Starts an application that uses only the public API of the JavaScript SDK, with its routing, batching and retries.
 * It increments counters, and triggers schedules whose runs cross to the partitions of job queues. No call may fail,
 * and each increment and each run must take effect exactly once.
 */
export async function startSdkWorkload({
  bootstrap,
  http,
  random,
}: ServiceWorkloadContext): Promise<ServiceWorkload> {
  const millrace = new Millrace({
    url: http.map((address) => `http://${address}`),
    retryTimeoutMs: RETRY_MS_MAX,
  })
  const violations = new Violations()
  const triggered = new Set<string>()
  const completed = new Set<string>()
  let roundCount = 0
  let isStopped = false
  for (const name of NAMES) {
    await millrace.queues.set(name, { retry: { attempts: 100, delayMs: 50, delayMaxMs: 200 } })
    await millrace.schedules.set(name, { ...SCHEDULE, target: { queue: name } })
    millrace.jobs.worker(name, () => {}, {
      concurrency: 4,
      leaseMs: 2_000,
      onError() {},
      // A run may start again after its lease expires, but only one completion may be accepted.
      onOutcome({ runId: id = '' }, outcome) {
        if (outcome !== 'completed') return
        if (completed.has(id)) violations.report('run-repeated', `${id} was completed twice`)
        completed.add(id)
      },
    })
  }
  const runRound = async (name: string): Promise<void> => {
    const values = await Promise.all(
      Array.from({ length: BURST }, () => millrace.counters.increment(NAMESPACE, name)),
    )
    const expected = values.map((_, index) => roundCount * BURST + index + 1)
    if (!expected.every((value) => values.includes(value)))
      violations.report('miscount', `the increments of ${name} returned ${values}, expected ${expected}`)
    triggered.add((await millrace.schedules.trigger(name)).runId)
  }
  const runRounds = async (): Promise<void> => {
    for (; !isStopped; roundCount++)
      await Promise.all([...NAMES.map(runRound), sleep(random() * PAUSE_MS_MAX)])
  }
  const running = runRounds().catch((error) => violations.report('call-failed', String(error)))
  return {
    get completed() {
      return Math.min(roundCount * NAMES.length, completed.size)
    },
    async settle() {
      isStopped = true
      await running
      const failure = await eventually(() => checkCompletions(bootstrap, triggered), SETTLE_MS_MAX)
      if (failure !== null) violations.report('run-outcome', failure)
      for (const name of NAMES) {
        const value = await millrace.counters.get(NAMESPACE, name)
        if (value !== roundCount * BURST)
          violations.report('miscount', `${name} is ${value}, expected ${roundCount * BURST}`)
      }
      await millrace.close()
    },
    check: async () => violations.list(),
    abandon: () => void millrace.close(),
  }
}

/** Resolves to null if the run history has one completion of each triggered run, and no other runs. */
async function checkCompletions(bootstrap: string, triggered: ReadonlySet<string>): Promise<string | null> {
  const cluster = await openCluster(bootstrap)
  const history = readCommittedRecords(cluster, RUNS_TOPIC, ({ value }): Run => JSON.parse(String(value)))
  const changes = [...(await history.finally(() => cluster.close())).values()].flat()
  for (const id of new Set([...triggered, ...changes.map(({ run_id }) => run_id)])) {
    const states = changes.filter(({ run_id }) => run_id === id).map(({ state }) => state)
    if (!triggered.has(id)) return `${id} was never triggered`
    if (states.filter((state) => state === 'completed').length !== 1)
      return `${id} has the history [${states}]`
  }
  return null
}
