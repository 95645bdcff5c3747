import { createHash } from 'node:crypto'
import { isDeepStrictEqual } from 'node:util'
import { KafkaClusterSource } from '../../../../src/backup/kafka-cluster-source.ts'
import type { ManifestPartition } from '../../../../src/backup/repository/manifest.ts'
import { mapConcurrently } from '../../../../src/backup/repository/repository.ts'
import type { Cluster } from '../../../../src/kafka-client/cluster.ts'
import { Consumer } from '../../../../src/kafka-client/consume/consumer.ts'
import { resolveOffsets } from '../../../../src/kafka-client/consume/offset-lookup.ts'
import { partitionKey } from '../../../../src/kafka-client/topic-partition.ts'
import type { SnapshotPartition } from '../../../../src/model/broker/cluster-snapshot.ts'
import type { AcknowledgedJob } from '../../../support/checkers/job-history.ts'
import { sleep } from '../../../support/runtime/wait.ts'
import { CounterClients } from '../counters/clients.ts'
import { TransactionalWriter } from '../exactly-once/transactional-writer.ts'
import { type SendRequest, toAnyBroker } from '../http-request.ts'
import { httpJobWorkload } from '../jobs/http-workload.ts'
import { type Violation, Violations } from '../violations.ts'
import { type Acknowledged, NAMES, PARTITIONS, sourcePositions } from './load.ts'

type Rule = 'bytes-differ' | 'lost' | 'torn-transaction' | 'miscount'
const COUNTED_MS_MAX = 30_000

/** The result of a byte-for-byte comparison of two clusters' logs. */
interface LogComparison {
  readonly violations: readonly Violation<Rule>[]
  readonly partitionCount: number
  readonly byteLength: number
}

/** Compares each restored partition with the same offset range in the original cluster. */
export async function compareLogs(
  original: Cluster,
  restored: Cluster,
  partitions: readonly ManifestPartition[],
): Promise<LogComparison> {
  const violations: Violation<Rule>[] = []
  let byteLength = 0
  await mapConcurrently(partitions, async (entry) => {
    const { topic, partition, endOffset } = entry
    // State machines on either cluster may have trimmed their logs since the backup.
    const from = Math.max(await startOf(original, entry), await startOf(restored, entry), entry.startOffset)
    const [expected, actual] = await Promise.all([
      digest(original, entry, from),
      digest(restored, entry, from),
    ])
    byteLength += actual.byteLength
    if (expected.digest !== actual.digest)
      violations.push({
        rule: 'bytes-differ',
        detail: `${topic} [${partition}] from ${from} to ${endOffset}`,
      })
  })
  return { violations, partitionCount: partitions.length, byteLength }
}

async function startOf(cluster: Cluster, { topic, partition }: ManifestPartition): Promise<number> {
  const offsets = await resolveOffsets(cluster, [{ topic, partition, start: { kind: 'earliest' } }], 0)
  return offsets.get(partitionKey(topic, partition))!
}

async function digest(
  cluster: Cluster,
  entry: ManifestPartition,
  from: number,
): Promise<{ readonly digest: string; readonly byteLength: number }> {
  const nodeId = await cluster.leader(entry.topic, entry.partition)
  const partition: SnapshotPartition = { ...entry, leader: nodeId, isCompacted: false }
  const unsupported = () => Promise.reject(new Error('cluster snapshots are not supported here'))
  const source = new KafkaClusterSource(cluster, {
    takeSnapshot: unsupported,
    setHold: unsupported,
    checksums: unsupported,
  })
  const hash = createHash('sha256')
  let byteLength = 0
  for await (const { bytes } of source.read(partition, from, 0)) {
    hash.update(bytes)
    byteLength += bytes.length
  }
  return { digest: hash.digest('hex'), byteLength }
}

/**
 * Checks that a restored cluster has everything that was acknowledged before the backup. Exactly the records
 * below the group's committed offsets must have been copied, once each.
 */
export async function checkCopies(
  restored: Cluster,
  before: Acknowledged,
): Promise<readonly Violation<Rule>[]> {
  const violations: Violation<Rule>[] = []
  // Taking over the transactional id ends any transaction that was open in the backup.
  await TransactionalWriter.open(restored, NAMES.transactionalId, 10_000)
  const copied = new Map<number, number[]>()
  for (const { partition, offset } of await copiesOf(restored))
    copied.set(partition, [...(copied.get(partition) ?? []), offset])
  for (const { partition, offset: committed } of await sourcePositions(restored)) {
    const offsets = (copied.get(partition) ?? []).sort((one, other) => one - other)
    const isComplete = offsets.length === committed && offsets.every((offset, index) => offset === index)
    if (!isComplete)
      violations.push({
        rule: 'torn-transaction',
        detail: `${committed} records of [${partition}] are committed, and ${offsets.length} copied`,
      })
    if (committed < (before.copied.get(partition) ?? 0))
      violations.push({ rule: 'lost', detail: `a commit of ${NAMES.group} for [${partition}]` })
    const query = { topic: NAMES.source, partition, start: { kind: 'latest' } } as const
    const end = (await resolveOffsets(restored, [query], 0)).get(partitionKey(NAMES.source, partition))!
    if (end < (before.written.get(partition) ?? 0))
      violations.push({ rule: 'lost', detail: `records of ${NAMES.source} [${partition}] from ${end} on` })
  }
  return violations
}

/** Returns the source position of every committed copy. */
async function copiesOf(
  cluster: Cluster,
): Promise<{ readonly partition: number; readonly offset: number }[]> {
  const partitions = Array.from({ length: PARTITIONS }, (_, partition) => ({
    topic: NAMES.target,
    partition,
  }))
  const queries = partitions.map((one) => ({ ...one, start: { kind: 'latest' } as const }))
  const ends = await resolveOffsets(cluster, queries, 1)
  const consumer = new Consumer(cluster, { maxWaitMs: 50 })
  consumer.assign(partitions.map((one) => ({ ...one, offset: 0 })))
  const copies: { partition: number; offset: number }[] = []
  const isBehind = (): boolean =>
    consumer
      .positions()
      .some(({ topic, partition, offset }) => offset < ends.get(partitionKey(topic, partition))!)
  while (isBehind())
    for (const { value } of await consumer.poll(1_000)) copies.push(parseSourcePosition(String(value)))
  consumer.close()
  return copies
}

function parseSourcePosition(value: string): { readonly partition: number; readonly offset: number } {
  const [partition, offset] = value.split('/').map(Number)
  return { partition: partition!, offset: offset! }
}

/** Checks that a restored broker has the payloads and results that were acknowledged before the backup. */
export async function checkJobs(
  send: SendRequest,
  jobs: readonly AcknowledgedJob[],
): Promise<readonly Violation<Rule>[]> {
  const violations = new Violations<Rule>()
  const workload = httpJobWorkload(send)
  await mapConcurrently(jobs, async (job) => {
    if (job.finalState === 'deleted') return
    const stored = await workload.lookUp(job)
    if (!isDeepStrictEqual(stored?.payload, job.payload))
      violations.report('lost', `the payload of job ${job.id}`)
    if (job.completedToken !== null && stored?.result !== job.completedToken)
      violations.report('lost', `the result of job ${job.id}`)
  })
  return violations.list()
}

/** Checks that the counters match the sums in the counter topic, allowing time to catch up. */
export async function checkCounters(http: string): Promise<readonly Violation<Rule>[]> {
  const clients = new CounterClients(toAnyBroker([http]), Math.random)
  const endMs = performance.now() + COUNTED_MS_MAX
  for (;;) {
    const written = await clients.written()
    const counted = await clients.counted('votes')
    const wrong = [...written].filter(([name, total]) => counted.get(name) !== total)
    if (wrong.length === 0) return []
    if (performance.now() > endMs)
      return wrong.map(([name, total]) => ({
        rule: 'miscount',
        detail: `votes/${name} is ${counted.get(name)}, but its records sum to ${total}`,
      }))
    await sleep(200)
  }
}
