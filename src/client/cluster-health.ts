import type { BrokerDuty } from '../base/broker-duty.ts'
import { HEALTH_CONFIG, type HealthProblem, type HealthReport } from '../base/health-report.ts'
import { ERROR_CODES } from '../protocol/error-codes.ts'
import { defaultDescribeLogDirsRequest } from '../protocol/generated/log-dirs.ts'
import { defaultMetadataRequest } from '../protocol/generated/metadata.ts'
import { brokerDuties } from './broker-duties.ts'
import { ClientError } from './client-error.ts'
import type { Cluster } from './cluster.ts'
import { type BrokerDescription, brokersOf } from './cluster-admin.ts'
import { describeConfigs } from './config-admin.ts'
import { describeFeatures, type FeatureDescription } from './feature-admin.ts'
import { partitionKey, type TopicPartition } from './position.ts'
import { type Move, movesUnderWay } from './reassignments.ts'

/** A directory of a broker that takes no records: no byte of it is usable, or it cannot be written at all. */
export interface BadDisk {
  readonly brokerId: number
  readonly path: string
  readonly fault: 'full' | 'failed'
}

/** The faults of a cluster: what of it does not work as it should. */
export interface ClusterHealth {
  readonly brokers: number
  readonly topics: number
  readonly partitions: number
  readonly hasController: boolean
  /** Brokers that the others do not hear. */
  readonly fenced: readonly number[]
  /** Brokers of which clients are told one and the same address: only one of them can be there. */
  readonly sameAddress: readonly (readonly number[])[]
  /** Brokers that answer and know of other brokers than most do: they are cut off, or late. */
  readonly cutOff: readonly number[]
  /** Brokers that the others tell of and that do not answer. */
  readonly unreachable: readonly number[]
  readonly disks: readonly BadDisk[]
  readonly leaderless: readonly TopicPartition[]
  /** A replica on a broker that is heard takes no records: its log is damaged, or its disk is gone. */
  readonly offline: readonly TopicPartition[]
  /** Fewer replicas in sync than replicas, without those that `offline` tells of, and those that a partition is only getting. */
  readonly underReplicated: readonly TopicPartition[]
  /** The problems that brokers report about their own state, and brokers whose report could not be read. */
  readonly problems: readonly (HealthProblem & { readonly brokerId: number })[]
  /** Partitions that are being moved, which is no fault. */
  readonly moving: readonly TopicPartition[]
  /** Brokers that are to have less than others, which is no fault either. */
  readonly duties: readonly { readonly brokerId: number; readonly duty: BrokerDuty }[]
  /** Features of which some broker has a level that is not finalised: no fault, but to be known. */
  readonly openFeatures: readonly FeatureDescription[]
}

/** Checks a cluster: asks any broker for the others and all partitions, and each whether it answers and can write. */
export async function clusterHealth(cluster: Cluster): Promise<ClusterHealth> {
  const { brokers } = await brokersOf(cluster)
  const topics = (await cluster.describeTopics(null)).filter(({ errorCode }) => errorCode === 0)
  const partitions = topics.flatMap(({ name, partitions: list }) =>
    list.map((partition) => ({ ...partition, topic: name ?? '', partition: partition.partitionIndex })),
  )
  const place = ({ topic, partition }: TopicPartition): TopicPartition => ({ topic, partition })
  const heard = brokers.filter(({ fenced }) => !fenced).map(({ brokerId }) => brokerId)
  const views = new Map<number, string>()
  await Promise.all(
    heard.map(async (brokerId) => {
      const view = await viewOf(cluster, brokerId)
      if (view !== null) views.set(brokerId, view)
    }),
  )
  const [moves, duties] = await Promise.all([movesOf(cluster), brokerDuties(cluster)])
  const newReplicas = new Map(
    moves.map(({ topic, partition, adding }) => [partitionKey(topic, partition), adding.length]),
  )
  const disks = await Promise.all([...views.keys()].map((brokerId) => badDisksOf(cluster, brokerId)))
  const responding = heard.filter((brokerId) => views.has(brokerId))
  const reports = await Promise.all(responding.map((brokerId) => reportOf(cluster, brokerId)))
  const features = await describeFeatures(cluster, brokers)
  const hasBadReplica = ({ offlineReplicas }: { readonly offlineReplicas: readonly number[] }): boolean =>
    offlineReplicas.some((id) => views.has(id))
  return {
    brokers: brokers.length,
    topics: topics.length,
    partitions: partitions.length,
    hasController:
      brokers.some(({ controller }) => controller) &&
      reports.some((report) => report?.isController !== false),
    fenced: brokers.filter(({ fenced }) => fenced).map(({ brokerId }) => brokerId),
    sameAddress: sharedAddresses(brokers),
    cutOff: odd(views),
    unreachable: heard.filter((brokerId) => !views.has(brokerId)),
    disks: disks.flat(),
    leaderless: partitions.filter(({ leaderId }) => leaderId < 0).map(place),
    offline: partitions.filter(hasBadReplica).map(place),
    underReplicated: partitions
      .filter(({ topic, partition, isrNodes, replicaNodes, offlineReplicas }) => {
        const adding = newReplicas.get(partitionKey(topic, partition)) ?? 0
        return isrNodes.length < replicaNodes.length - adding && !hasBadReplica({ offlineReplicas })
      })
      .map(place),
    problems: responding.flatMap((brokerId, at) =>
      (reports[at]?.problems ?? []).map((problem) => ({ brokerId, ...problem })),
    ),
    moving: moves.map(place),
    openFeatures: features.filter((feature) => feature.brokers.some(({ max }) => max > feature.level)),
    duties: [...duties].map(([brokerId, duty]) => ({ brokerId, duty })),
  }
}

/** Returns null for a broker that has no such report, such as Kafka. A report that cannot be read is a problem. */
async function reportOf(cluster: Cluster, brokerId: number): Promise<Partial<HealthReport> | null> {
  try {
    const [entry] = await describeConfigs(cluster, { kind: 'broker', name: String(brokerId) }, [
      HEALTH_CONFIG,
    ])
    return entry?.value == null ? null : (JSON.parse(entry.value) as HealthReport)
  } catch (error) {
    if (!(error instanceof ClientError)) throw error
    return {
      problems: [{ kind: 'unchecked', message: `its replicas could not be checked: ${error.message}` }],
    }
  }
}

/** None where the controller does not tell: that it is missing is told elsewhere. */
async function movesOf(cluster: Cluster): Promise<Move[]> {
  try {
    return await movesUnderWay(cluster)
  } catch (error) {
    if (error instanceof ClientError) return []
    throw error
  }
}

function sharedAddresses(brokers: readonly BrokerDescription[]): number[][] {
  const byAddress = new Map<string, number[]>()
  for (const { brokerId, host, port } of brokers) {
    const ids = byAddress.get(`${host}:${port}`)
    if (ids === undefined) byAddress.set(`${host}:${port}`, [brokerId])
    else ids.push(brokerId)
  }
  return [...byAddress.values()].filter((ids) => ids.length > 1)
}

/** None of a broker that does not tell. */
async function badDisksOf(cluster: Cluster, brokerId: number): Promise<BadDisk[]> {
  try {
    const { results } = await cluster.onNode(brokerId, 'DescribeLogDirs', {
      ...defaultDescribeLogDirsRequest(),
      topics: [],
    })
    return results.flatMap(({ errorCode, logDir, usableBytes }): BadDisk[] => {
      if (errorCode === ERROR_CODES.KAFKA_STORAGE_ERROR) return [{ brokerId, path: logDir, fault: 'failed' }]
      return errorCode === 0 && usableBytes === 0 ? [{ brokerId, path: logDir, fault: 'full' }] : []
    })
  } catch (error) {
    if (error instanceof ClientError) return []
    throw error
  }
}

/** The brokers that one of them knows of; null: it does not answer. */
async function viewOf(cluster: Cluster, brokerId: number): Promise<string | null> {
  try {
    const { brokers } = await cluster.onNode(brokerId, 'Metadata', {
      ...defaultMetadataRequest(),
      topics: [],
    })
    return brokers
      .map(({ nodeId }) => nodeId)
      .sort((a, b) => a - b)
      .join()
  } catch (error) {
    if (error instanceof ClientError) return null
    throw error
  }
}

/** The brokers whose view is not that of most. */
function odd(views: ReadonlyMap<number, string>): number[] {
  const counts = new Map<string, number>()
  for (const view of views.values()) counts.set(view, (counts.get(view) ?? 0) + 1)
  const [usual] = [...counts].sort(([, a], [, b]) => b - a)[0] ?? []
  return [...views].filter(([, view]) => view !== usual).map(([brokerId]) => brokerId)
}
