/** Returns the error message for a partition number that is out of range for a topic. */
export function unknownPartitionMessage(topic: string, partitionCount: number, partition: number): string {
  const validRange = partitionCount === 1 ? 'only partition 0' : `partitions 0 to ${partitionCount - 1}`
  return `partition ${partition} does not exist: topic ${topic} has ${validRange}`
}
