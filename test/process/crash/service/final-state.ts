import { serviceTopic } from '../../../../src/broker/metadata/internal-topics.ts'
import type { Cluster } from '../../../../src/kafka-client/cluster.ts'
import { resolveOffsets } from '../../../../src/kafka-client/consume/offset-lookup.ts'
import { openCluster } from '../../../support/clients/connect-kafka-client.ts'
import { readCommittedRecords, topicEnds } from '../committed-records.ts'
import { parseValue } from '../history.ts'
import type { SentCommand, WordCountOutcome } from './history.ts'
import { MACHINES, SOURCE, TARGET } from './settings.ts'

/** The service's clients and the commands that they sent. */
interface Clients {
  readonly commands: readonly SentCommand[]
  counts(words: ReadonlySet<string>): Promise<ReadonlyMap<string, number>>
}

/**
 * Reads the source, the emitted changes and the counts through client APIs. `wallMs` is the broker's current
 * time.
 */
export async function readState(
  bootstrap: string,
  clients: Clients,
  wallMs: number = Date.now(),
): Promise<WordCountOutcome> {
  const read = await withCluster(bootstrap, async (cluster) => {
    const source = await readCommittedRecords(cluster, SOURCE, ({ offset, key, value }) => ({
      offset,
      word: String(key),
      written: parseValue(String(value)),
    }))
    const changes = await readCommittedRecords(cluster, TARGET, ({ offset, timestampMs, key, value }) => ({
      offset,
      timestampMs,
      word: String(key),
      reason: String(value),
    }))
    const stable = await topicEnds(cluster, SOURCE, 1)
    const heldBack = [...(await topicEnds(cluster, SOURCE, 0))]
      .filter(([partition, end]) => stable.get(partition)! < end)
      .map(([partition]) => partition)
    return { source, changes, heldBack }
  })
  const words = new Set(clients.commands.map(({ word }) => word))
  for (const records of read.source.values()) for (const { word } of records) words.add(word)
  return { wallMs, ...read, counts: await clients.counts(words) }
}

/** Counts the state machines whose log start offset has advanced after a checkpoint. */
export function countTrimmedLogs(bootstrap: string): Promise<number> {
  return withCluster(bootstrap, async (cluster) => {
    const topic = serviceTopic('word-count')
    const queries = Array.from({ length: MACHINES }, (_, partition) => ({
      topic,
      partition,
      start: { kind: 'earliest' as const },
    }))
    const starts = await resolveOffsets(cluster, queries)
    return [...starts.values()].filter((offset) => offset > 0).length
  })
}

async function withCluster<T>(bootstrap: string, action: (cluster: Cluster) => Promise<T>): Promise<T> {
  const cluster = await openCluster(bootstrap)
  try {
    return await action(cluster)
  } finally {
    cluster.close()
  }
}
