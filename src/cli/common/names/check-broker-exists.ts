import type { Cluster } from '../../../sdk/kafka/cluster.ts'
import { CliError, EXIT_NOT_FOUND } from '../cli-error.ts'

/**
 * Throws CliError if the cluster has no broker with this ID, so that a command fails at once instead of
 * waiting for that broker.
 */
export function checkBrokerExists({ nodeIds }: Cluster, id: number): void {
  if (!nodeIds.includes(id))
    throw new CliError(
      `broker ${id} does not exist (broker IDs in this cluster: ${nodeIds.join(', ')})`,
      EXIT_NOT_FOUND,
    )
}
