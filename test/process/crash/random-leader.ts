import { openCluster } from '../../support/clients/connect-kafka-client.ts'

/** Returns the leader of a random partition of one of the topics. */
export async function randomLeader(
  bootstrap: string,
  topics: readonly string[],
  random: () => number,
): Promise<number> {
  const topic = topics[Math.floor(random() * topics.length)]!
  const cluster = await openCluster(bootstrap)
  try {
    return await cluster.withRetries({ topics: [topic] }, async () => {
      const { partitions } = await cluster.topic(topic)
      const nodeId = await cluster.leader(topic, Math.floor(random() * partitions.length))
      return nodeId
    })
  } finally {
    cluster.close()
  }
}
