import { chunksOf } from '../../../base/collections.ts'
import { PeriodicTask } from '../../../base/timing.ts'
import { nodeOfReplica } from '../../../raft/model/replica-id.ts'
import { brokerStatesOf } from '../../metadata/planning/broker-states.ts'
import type { ClusterContext } from '../cluster-context.ts'
import { handOverLeaderships } from './leadership-handover.ts'

const POLL_INTERVAL_MS = 500
/**
 * The maximum number of leaderships transferred at once. A partition accepts no writes during its transfer.
 */
const CONCURRENT_TRANSFERS_MAX = 50
const HANDOVER_TIMEOUT_MS = 1000

/**
 * Moves partition leadership away while this broker is draining or in maintenance. The broker can still be
 * elected if no other replica can, and then leads until another replica is available.
 * @param canLead Returns whether a broker is connected, and neither starting nor shutting down.
 */
export function startLeadershipDrainer(
  { registry, metadata, environment, logger }: ClusterContext,
  canLead: (node: number) => boolean,
): PeriodicTask {
  const isEligible = (node: number): boolean => !brokerStatesOf(metadata.image).has(node) && canLead(node)
  const task = new PeriodicTask(environment, POLL_INTERVAL_MS, async () => {
    if (!brokerStatesOf(metadata.image).has(metadata.image.nodeId)) return
    const transferable = [...registry.partitions()].filter(
      ({ replica }) => replica.consensus.bestSuccessor((voter) => isEligible(nodeOfReplica(voter))) !== null,
    )
    for (const chunk of chunksOf(transferable, CONCURRENT_TRANSFERS_MAX))
      if (!task.isClosed) await handOverLeaderships(chunk, environment, HANDOVER_TIMEOUT_MS, isEligible)
    if (transferable.length > 0)
      logger.info(
        'handed partition leadership to other brokers because this broker is draining or in maintenance',
        { partitions: transferable.length },
      )
  })
  return task.start()
}
