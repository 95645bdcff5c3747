import type { PartitionPlacement } from '../../../../sdk/javascript/src/client.ts'
import { href } from '../../lib/router.ts'

export type Placement = PartitionPlacement
export type Partition = Pick<Placement, 'topic' | 'partition'>

/** Returns the name that the CLI takes for a partition, such as `orders:0`. */
export function partitionName({ topic, partition }: Partition): string {
  return `${topic}:${partition}`
}

export function PartitionLink(partition: Partition) {
  return <a href={href(['topics', partition.topic], { tab: 'partitions' })}>{partitionName(partition)}</a>
}
