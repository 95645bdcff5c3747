import { openKafkajs } from './client-security.ts'

/** The topic creation timeout, which allows for busy brokers. */
export const CREATION_MS_MAX = 30_000

/** Creates a topic and waits until its partitions have leaders. `bootstrap` is a comma-separated list. */
export async function createTopic(
  bootstrap: string,
  topic: string,
  partitions: number,
  configs: Readonly<Record<string, string>> = {},
): Promise<void> {
  const admin = openKafkajs({ brokers: bootstrap.split(',') }).admin()
  await admin.connect()
  const configEntries = Object.entries(configs).map(([name, value]) => ({ name, value }))
  await admin.createTopics({
    waitForLeaders: true,
    timeout: CREATION_MS_MAX,
    topics: [{ topic, numPartitions: partitions, configEntries }],
  })
  await admin.disconnect()
}
