import type { Environment } from '../../../../base/environment.ts'
import { TimeSlice } from '../../../../base/time-slice.ts'
import { sleep } from '../../../../base/timing.ts'
import type { TransactionVerifier } from '../../../coordinator/transactions/transaction-verifier.ts'
import type { BrokerEndpointLookup } from '../../../fetch/leader-endpoints.ts'
import type { Handler, HandlerResult } from '../../../net/handler.ts'
import type { BatchWorkerPool } from '../../../partition/batch-worker-pool.ts'
import type { PartitionRegistry } from '../../../partition/partition-registry.ts'
import { AppendSequencer } from './append-sequencer.ts'
import { BatchPreparer } from './batch-preparer.ts'
import { type ProducePlan, planProduce } from './produce-plan.ts'
import { RecompressionBudget } from './recompression-budget.ts'
import { verifyAndAppend, writesNeedingVerification } from './transaction-verification.ts'

/** The maximum time that a Produce response waits for the new leader of a partition to become known. */
const LEADER_TRANSFER_WAIT_MS_MAX = 500
const LEADER_POLL_INTERVAL_MS = 10

/**
 * Handles Produce: looks up the partitions, validates the batches and appends them (B3, B4, D1-D12). A
 * request that needs no asynchronous work is appended in the event loop iteration in which it arrived.
 *
 * acks=0 gets no response. acks=1 gets one when the batches are written, and acks=all when they are
 * committed.
 */
export function produceHandler(
  registry: PartitionRegistry,
  verifier: TransactionVerifier,
  threads: BatchWorkerPool,
  environment: Environment,
  brokersFor: BrokerEndpointLookup = () => [],
): Handler<'Produce'> {
  const preparer = new BatchPreparer(threads, environment)
  const recompressionBudget = new RecompressionBudget()
  const sequencer = new AppendSequencer()
  return (request, context) => {
    const plan = planProduce(registry, request, context, brokersFor)
    const lease = plan.needsRecompression ? recompressionBudget.acquire() : null
    const ready = preparer.prepare(plan, lease)
    const canAppendNow =
      ready === null && lease === null && !plan.hasLockFencing && sequencer.canAppendNow(plan)
    if (canAppendNow && writesNeedingVerification(plan).length === 0) {
      for (const write of plan.writes) write.append()
      return plan.responseBuilder.hasPendingLeaderTransfer
        ? respondAfterLeaderTransfer(plan, environment)
        : plan.responseBuilder.complete()
    }
    const appended = sequencer.enqueue(plan, ready, () => appendInOrder(plan, verifier, environment))
    if (lease !== null)
      void Promise.allSettled([lease.granted, appended]).then(() => recompressionBudget.release())
    return appended.then(() => respondAfterLeaderTransfer(plan, environment))
  }
}

/**
 * Resolves to the response after waiting briefly for leadership transfers to finish. A client that got its
 * error earlier would find no new leader, back off further on each retry, and resume later.
 */
async function respondAfterLeaderTransfer(
  { responseBuilder }: ProducePlan,
  environment: Environment,
): Promise<HandlerResult<'Produce'>> {
  const deadlineMs = environment.monotonicMs() + LEADER_TRANSFER_WAIT_MS_MAX
  while (responseBuilder.hasPendingLeaderTransfer && environment.monotonicMs() < deadlineMs)
    await sleep(environment, LEADER_POLL_INTERVAL_MS)
  return responseBuilder.complete()
}

/**
 * Verifies any new transaction with its coordinator, then appends the batches. Call this once the batches are
 * prepared and all earlier requests have been appended.
 */
function appendInOrder(
  plan: ProducePlan,
  verifier: TransactionVerifier,
  environment: Environment,
): Promise<void> {
  const append = () => appendTimeSliced(plan, environment)
  const unverified = writesNeedingVerification(plan)
  return unverified.length === 0 ? append() : verifyAndAppend(verifier, plan, unverified, append)
}

async function appendTimeSliced({ writes }: ProducePlan, environment: Environment): Promise<void> {
  const timeSlice = new TimeSlice(environment)
  for (const write of writes) {
    if (timeSlice.isExpired) await timeSlice.next()
    for (let retry = write.append(); retry !== null; retry = write.append()) await retry
  }
}
