/** The error about a partition that a topic does not have. */
export function noSuchPartition(topic: string, count: number, asked: number): string {
  const those = count === 1 ? 'only partition 0' : `partitions 0 to ${count - 1}`
  return `partition ${asked} does not exist: topic ${topic} has ${those}`
}
