import { bindRoutes, defineRoute } from '../../endpoint/define-route.ts'
import { failWith } from '../../endpoint/http-problem.ts'
import { type HttpRoute, jsonResponse } from '../../endpoint/http-route.ts'
import { arrayOf, boolean, nonNegativeInteger, object, string } from '../../endpoint/json-schemas.ts'
import type {
  ClusterSnapshot,
  LeaderCompaction,
  NamedPartition,
  SnapshotRejection,
} from '../../model/broker/cluster-snapshot.ts'
import { gatewayProblemResponse } from './problem.ts'

/** Creates consistent cluster snapshots for backups. Implemented by `ClusterSnapshotCoordinator`. */
interface ClusterSnapshotProvider {
  take(request: { readonly isPartial: boolean }): Promise<ClusterSnapshot | SnapshotRejection>
  compactions(): Promise<readonly LeaderCompaction[]>
  setHold(id: string, isHeld: boolean): Promise<void>
}

const NAMED_PARTITION = {
  topic: string('The topic name.'),
  topic_id: string('The topic ID in base64url, as Kafka prints it.'),
  partition: nonNegativeInteger('The partition number.'),
} as const

const SNAPSHOT = object('Snapshot', {
  description: 'The committed offset range of every partition at one consistent point in time.',
  properties: {
    cluster_id: string('The cluster ID.'),
    created_at_ms: nonNegativeInteger(
      'When the backup snapshot was created, in milliseconds since the Unix epoch.',
    ),
    pause_ms: nonNegativeInteger(
      'The longest time that a broker paused write acknowledgements to create the backup snapshot, in milliseconds.',
    ),
    partitions: {
      type: 'array',
      description: 'The partitions in the backup snapshot, including those of internal topics.',
      items: object('SnapshotPartition', {
        properties: {
          ...NAMED_PARTITION,
          leader: nonNegativeInteger(
            'The node ID of the partition leader at the time of the backup snapshot.',
          ),
          leader_epoch: nonNegativeInteger(
            "The partition's leader epoch at the time of the backup snapshot.",
          ),
          start_offset: nonNegativeInteger(
            "The partition's first offset in the backup snapshot (inclusive).",
          ),
          end_offset: nonNegativeInteger(
            "The offset after the partition's last record in the backup snapshot (exclusive).",
          ),
        },
      }),
    },
    skipped_partitions: arrayOf(
      object('SkippedPartition', { properties: NAMED_PARTITION }),
      'The partitions that were left out of the backup snapshot because they had no leader. Empty unless the request set `partial` to true.',
    ),
  },
})

const SNAPSHOT_REQUEST = {
  title: 'SnapshotRequest',
  type: 'object',
  additionalProperties: false,
  properties: {
    partial: boolean(
      'Skip partitions that have had no leader for several seconds, instead of failing the backup snapshot. Partitions of internal topics are never skipped.',
      { default: false },
    ),
  },
} as const

const NOT_READY = gatewayProblemResponse('not-ready', 'the broker is still starting; retry shortly')

const COMPACTIONS = object('Compactions', {
  description: 'The log compaction progress of every partition that has a leader.',
  properties: {
    partitions: {
      type: 'array',
      items: object('Compaction', {
        properties: {
          topic_id: NAMED_PARTITION.topic_id,
          partition: NAMED_PARTITION.partition,
          leader_epoch: nonNegativeInteger(
            'The epoch of the partition leader that reported this compaction progress.',
          ),
          compacted_to: nonNegativeInteger(
            'The offset that compaction has reached. Records at or after it have not yet caused any older record to be removed.',
          ),
        },
      }),
    },
  },
})

const HOLD_ID = { id: string('A unique ID that the backup chooses for its hold.', { maxLength: 50 }) }
const HOLD = object('BackupHold', {
  description: 'A hold on the logs of built-in services.',
  properties: HOLD_ID,
})

const EXAMPLE_HOLD = { parameters: { id: '5f1c9a7e' }, response: { id: '5f1c9a7e' } }
const EXAMPLE_PARTITION = { topic_id: 'Gg1xP3nZQ8mFh2yV5wKc7A', partition: 0, leader_epoch: 3 }

const DOCS = {
  createSnapshot: {
    summary: 'Create a backup snapshot',
    description:
      'Returns the committed offset range of every partition at one consistent point in time. Brokers briefly pause write acknowledgements to agree on that point. No records are copied or stored: `millrace backup` calls this operation and then fetches the records.',
    example: {
      request: { partial: false },
      response: {
        cluster_id: 'kLrN6Yh0QyOhQ9kYlbHzUg',
        created_at_ms: 1_798_113_610_052,
        pause_ms: 14,
        partitions: [
          { topic: 'orders', ...EXAMPLE_PARTITION, leader: 1, start_offset: 0, end_offset: 48_210 },
        ],
        skipped_partitions: [],
      },
    },
  },
  putBackupHold: {
    summary: 'Create or renew a backup hold',
    description:
      'Delays the trimming of internal logs after checkpoints for 60 s, so that a snapshot created after this call stays readable. A broker ignores the hold if it is short of disk space, and keeps at most the 16 newest holds.',
    example: EXAMPLE_HOLD,
  },
  deleteBackupHold: {
    summary: 'Release a backup hold',
    description:
      'Lets the brokers trim the records that the hold has kept. Succeeds even if the hold has expired.',
    example: EXAMPLE_HOLD,
  },
  listCompactions: {
    summary: 'List compaction progress',
    description:
      'Returns how far each partition has been compacted. A backup uses this to detect that compaction removed records of its snapshot while they were being copied.',
    example: { response: { partitions: [{ ...EXAMPLE_PARTITION, compacted_to: 41_000 }] } },
  },
} as const

/**
 * Returns the routes that `millrace backup` uses. `getProvider` returns null while the broker is starting.
 */
export function backupRoutes(getProvider: () => ClusterSnapshotProvider | null): readonly HttpRoute[] {
  const requireProvider = () => getProvider() ?? failWith(NOT_READY)
  return bindRoutes('Backups', DOCS, requireProvider, {
    createSnapshot,
    putBackupHold: holdRoute('PUT'),
    deleteBackupHold: holdRoute('DELETE'),
    listCompactions,
  })
}

function holdRoute(method: 'PUT' | 'DELETE') {
  return defineRoute(method, '/v1/backups/holds/:id', {
    requires: { operation: 'cluster-action', type: 'cluster' },
    parameters: HOLD_ID,
    responseSchemas: { 200: HOLD },
    async handle({ parameters: { id } }, getProvider: () => ClusterSnapshotProvider) {
      await getProvider().setHold(id, method === 'PUT')
      return jsonResponse(200, { id })
    },
  })
}

const listCompactions = defineRoute('GET', '/v1/backups/compactions', {
  requires: { operation: 'cluster-action', type: 'cluster' },
  responseSchemas: { 200: COMPACTIONS },
  handle: async (_, getProvider: () => ClusterSnapshotProvider) =>
    jsonResponse(200, { partitions: (await getProvider().compactions()).map(compactionJson) }),
})

const createSnapshot = defineRoute('POST', '/v1/backups/snapshots', {
  requires: { operation: 'cluster-action', type: 'cluster' },
  body: SNAPSHOT_REQUEST,
  isBodyOptional: true,
  responseSchemas: { 200: SNAPSHOT },
  async handle({ body }, getProvider: () => ClusterSnapshotProvider) {
    const outcome = await getProvider().take({ isPartial: body.partial })
    if (!('rejected' in outcome)) return jsonResponse(200, snapshotJson(outcome))
    const { partitions, brokers, isPartialPossible } = outcome
    const leaderless =
      partitions.length === 0 ? '' : `; partitions without a leader: ${partitions.join(', ')}`
    const unresponsive =
      brokers.length === 0 ? '' : `; brokers that did not respond in time: ${brokers.join(', ')}`
    const detail = `cannot create a consistent backup snapshot because part of the cluster is unavailable${leaderless}${unresponsive}`
    return gatewayProblemResponse('snapshot-unavailable', detail, {
      partitions,
      brokers,
      partial_possible: isPartialPossible,
    })
  },
})

function snapshotJson({ clusterId, takenAtMs, pauseMs, partitions, skippedPartitions }: ClusterSnapshot) {
  return {
    cluster_id: clusterId,
    created_at_ms: takenAtMs,
    pause_ms: pauseMs,
    partitions: partitions.map((partition) => ({
      ...partitionJson(partition),
      leader: partition.leader,
      leader_epoch: partition.leaderEpoch,
      start_offset: partition.startOffset,
      end_offset: partition.endOffset,
    })),
    skipped_partitions: skippedPartitions.map(partitionJson),
  }
}

function partitionJson({ topic, topicId, partition }: NamedPartition) {
  return { topic, topic_id: topicId, partition }
}

function compactionJson({ topicId, partition, leaderEpoch, compactedTo }: LeaderCompaction) {
  return { topic_id: topicId, partition, leader_epoch: leaderEpoch, compacted_to: compactedTo }
}
