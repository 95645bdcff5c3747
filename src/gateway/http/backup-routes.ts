import { printablePeerMessage } from '../../base/peer-schemas.ts'
import { bindRoutes, defineRoute } from '../../endpoint/define-route.ts'
import { failWith } from '../../endpoint/http-problem.ts'
import { type HttpRoute, jsonResponse } from '../../endpoint/http-route.ts'
import {
  arrayOf,
  boolean,
  COUNT_SCHEMA,
  exactObject,
  nonNegativeInteger,
  nullableInteger,
  nullableString,
  object,
  string,
} from '../../endpoint/json-schemas.ts'
import type { BackupStatus } from '../../model/broker/backup-status.ts'
import {
  type BackupReport,
  CHECKSUM_FAILURES,
  CHECKSUM_RANGES_MAX,
  type ClusterSnapshot,
  describeSnapshotRejection,
  type NamedPartition,
  type RangeChecksum,
  type RepositoryLag,
  type SnapshotRange,
  type SnapshotRejection,
} from '../../model/broker/cluster-snapshot.ts'
import { gatewayProblemResponse, STILL_STARTING } from './problem.ts'

/** Creates consistent cluster snapshots for backups. Implemented by `ClusterSnapshotCoordinator`. */
interface ClusterSnapshotProvider {
  take(request: { readonly isPartial: boolean }): Promise<ClusterSnapshot | SnapshotRejection>
  checksums(ranges: readonly SnapshotRange[]): Promise<readonly RangeChecksum[]>
  setHold(id: string, isHeld: boolean): Promise<void>
  reportBackup(report: BackupReport): Promise<string | null>
  readonly backups: readonly BackupStatus[]
  readonly lags: { list(): readonly RepositoryLag[] }
}

const NAMED_PARTITION = {
  topic: string('The topic name.'),
  topic_id: string('The topic ID in base64url, as Kafka prints it.'),
  partition: nonNegativeInteger('The partition number.'),
} as const

const SNAPSHOT = object('Snapshot', {
  description: 'The committed offset range of every partition at one consistent point in time.',
  properties: {
    id: string('The ID with which to report the finished backup.'),
    cluster_id: string('The cluster ID.'),
    created_at_ms: nonNegativeInteger(
      'When the backup snapshot was created, in milliseconds since the Unix epoch.',
    ),
    feature_level: nonNegativeInteger(
      "The cluster's finalized level of `millrace.version`, which selects the formats of the backup.",
    ),
    pause_ms: nonNegativeInteger(
      'The longest time that a broker paused write acknowledgements to create the backup snapshot, in milliseconds.',
    ),
    fenced: boolean(
      'Whether the cluster was fenced, so that the backup snapshot has every write that was ever acknowledged.',
    ),
    archive_delete_delay_ms: nullableInteger(
      "The cluster's `remote.delete.delay.ms`, or null if it has no archive. Pruning keeps the last backup of a deleted tiered topic for this long.",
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
          compacted: boolean(
            'Whether records above the start offset can be or have been removed, by compaction or a repair.',
          ),
          mirrored_end_offset: nullableInteger(
            'The offset below which records come from another cluster: 2^53 - 1 for a mirror, and null if the partition was never one.',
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

const CHECKSUMS_REQUEST = exactObject('ChecksumsRequest', {
  description: 'Offset ranges of the partitions in a backup snapshot.',
  properties: {
    ranges: {
      type: 'array',
      description: 'The ranges for which to compute checksums.',
      maxItems: CHECKSUM_RANGES_MAX,
      items: exactObject('SnapshotRange', {
        properties: {
          topic_id: { ...NAMED_PARTITION.topic_id, maxLength: 22 },
          partition: NAMED_PARTITION.partition,
          leader: nonNegativeInteger("The partition's `leader` in the snapshot."),
          leader_epoch: nonNegativeInteger("The partition's `leader_epoch` in the snapshot."),
          end_offset: nonNegativeInteger("The partition's `end_offset` in the snapshot."),
          from: nonNegativeInteger('The first offset of the range.'),
          to: nonNegativeInteger('The offset after the range.'),
        },
      }),
    },
  },
})

const CHECKSUMS = object('Checksums', {
  description: 'The checksums that the partition leaders computed from their logs.',
  properties: {
    checksums: arrayOf(
      {
        title: 'RangeChecksum',
        description: 'The checksum of a range, or the reason why there is none.',
        anyOf: [COUNT_SCHEMA, { type: 'string', enum: CHECKSUM_FAILURES }],
      },
      'One entry per range. After `pending`, repeat the request. After `overtaken` (by retention or compaction) or `unavailable`, create a new snapshot.',
    ),
  },
})

const SAFE_COUNT = { minimum: 0, maximum: Number.MAX_SAFE_INTEGER }

const HOLD_ID = { id: string('A unique ID that the backup chooses for its hold.', { maxLength: 50 }) }
const HOLD = object('BackupHold', {
  description: 'A hold on the logs of built-in services.',
  properties: HOLD_ID,
})

const REPOSITORIES = object('BackupRepositories', {
  description: 'The repositories to which this cluster was backed up.',
  properties: {
    repositories: arrayOf(
      object('BackupRepository', {
        properties: {
          repository: string('The directory or URL of the repository.'),
          age_seconds: nullableInteger('The age of the newest complete backup. Null if none is known.'),
          lag_seconds: nullableInteger(
            'A failover to a standby of this repository now loses up to this many seconds of writes. Null until this broker has taken part in a complete backup since its start.',
          ),
        },
      }),
      'The repositories, sorted by name.',
    ),
  },
})
const EXAMPLE_REPOSITORIES = {
  repositories: [{ repository: 's3://backups/east', age_seconds: 4, lag_seconds: 4 }],
}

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
        id: 'pX2m0Qk7c1sVb9Zr',
        cluster_id: 'kLrN6Yh0QyOhQ9kYlbHzUg',
        created_at_ms: 1_798_113_610_052,
        feature_level: 1,
        pause_ms: 14,
        fenced: false,
        archive_delete_delay_ms: null,
        partitions: [
          {
            topic: 'orders',
            ...EXAMPLE_PARTITION,
            leader: 1,
            start_offset: 0,
            end_offset: 48_210,
            compacted: true,
            mirrored_end_offset: null,
          },
        ],
        skipped_partitions: [],
      },
    },
  },
  listBackupRepositories: {
    summary: 'List the backup repositories',
    description:
      "Returns the age of each repository's newest complete backup, and what a failover to a standby loses. That loss is never understated.",
    example: { response: EXAMPLE_REPOSITORIES },
  },
  reportBackup: {
    summary: 'Report a finished backup',
    description:
      'Stores that a repository has a snapshot, for health checks and metrics. `millrace backup` calls this operation. The status is 409 if the report was not stored.',
    example: {
      request: {
        repository: 's3://backups/east',
        snapshot_id: 'pX2m0Qk7c1sVb9Zr',
        cluster_id: 'kLrN6Yh0QyOhQ9kYlbHzUg',
        created_at_ms: 1_798_113_610_052,
        interval_ms: 10_000,
        encrypted: true,
        behind_partitions: 0,
      },
      response: EXAMPLE_REPOSITORIES,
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
  computeBackupChecksums: {
    summary: 'Compute checksums of offset ranges',
    description:
      'Returns a checksum of the record batches in each range. A backup compares them with its repository, and copies again the ranges that compaction has changed.',
    example: {
      request: { ranges: [{ ...EXAMPLE_PARTITION, leader: 1, end_offset: 48_210, from: 0, to: 41_000 }] },
      response: { checksums: [2_914_066_371] },
    },
  },
} as const

/**
 * Returns the routes that `millrace backup` uses. `getProvider` returns null while the broker is starting.
 */
export function backupRoutes(getProvider: () => ClusterSnapshotProvider | null): readonly HttpRoute[] {
  const requireProvider = () => getProvider() ?? failWith(STILL_STARTING)
  return bindRoutes('Backups', DOCS, requireProvider, {
    createSnapshot,
    listBackupRepositories,
    reportBackup,
    putBackupHold: holdRoute('PUT'),
    deleteBackupHold: holdRoute('DELETE'),
    computeBackupChecksums,
  })
}

const listBackupRepositories = defineRoute('GET', '/v1/backups/repositories', {
  requires: { operation: 'describe', type: 'cluster' },
  responseSchemas: { 200: REPOSITORIES },
  async handle(_request, getProvider: () => ClusterSnapshotProvider) {
    return jsonResponse(200, repositoriesJson(getProvider()))
  },
})

const reportBackup = defineRoute('POST', '/v1/backups/reports', {
  requires: { operation: 'cluster-action', type: 'cluster' },
  body: exactObject('BackupReport', {
    properties: {
      repository: string('The directory or URL of the repository.', { minLength: 1, maxLength: 300 }),
      snapshot_id: {
        ...nullableString("The snapshot's `id`, or null if the backup is partial."),
        maxLength: 50,
      },
      cluster_id: string("The snapshot's `cluster_id`.", { maxLength: 300 }),
      created_at_ms: nonNegativeInteger("The snapshot's `created_at_ms`."),
      interval_ms: nullableInteger(
        'The interval between scheduled backups, or null without a schedule.',
        SAFE_COUNT,
      ),
      encrypted: boolean('Whether the repository is encrypted.'),
      behind_partitions: nonNegativeInteger(
        'The number of partitions that are out of date in the backup.',
        SAFE_COUNT,
      ),
    },
  }),
  responseSchemas: { 200: REPOSITORIES },
  async handle({ body }, getProvider: () => ClusterSnapshotProvider) {
    const error = await getProvider().reportBackup({
      repository: printablePeerMessage(body.repository),
      snapshotId: body.snapshot_id,
      clusterId: body.cluster_id,
      takenAtMs: body.created_at_ms,
      intervalMs: body.interval_ms,
      isEncrypted: body.encrypted,
      behindCount: body.behind_partitions,
    })
    if (error !== null) return gatewayProblemResponse('conflict', error)
    return jsonResponse(200, repositoriesJson(getProvider()))
  },
})

function repositoriesJson({ backups, lags }: ClusterSnapshotProvider) {
  const toSeconds = (ms: number | null) => ms && Math.ceil(ms / 1_000)
  const repositories = backups.map(({ repository, ageMs }) => ({
    repository,
    age_seconds: toSeconds(ageMs),
    lag_seconds: toSeconds(lags.list().find((lag) => lag.repository === repository)?.lagMs ?? null),
  }))
  return { repositories }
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

const computeBackupChecksums = defineRoute('POST', '/v1/backups/checksums', {
  requires: { operation: 'cluster-action', type: 'cluster' },
  body: CHECKSUMS_REQUEST,
  responseSchemas: { 200: CHECKSUMS },
  async handle({ body }, getProvider: () => ClusterSnapshotProvider) {
    const ranges = body.ranges.map(({ topic_id, leader_epoch, end_offset, ...range }) => {
      return { ...range, topicId: topic_id, leaderEpoch: leader_epoch, endOffset: end_offset }
    })
    return jsonResponse(200, { checksums: [...(await getProvider().checksums(ranges))] })
  },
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
    return gatewayProblemResponse('snapshot-unavailable', describeSnapshotRejection(outcome), {
      partitions,
      brokers,
      partial_possible: isPartialPossible,
    })
  },
})

function snapshotJson(snapshot: ClusterSnapshot) {
  const { clusterId, takenAtMs, pauseMs, isFenced, partitions, skippedPartitions } = snapshot
  return {
    id: snapshot.id ?? '',
    cluster_id: clusterId,
    created_at_ms: takenAtMs,
    feature_level: snapshot.featureLevel,
    pause_ms: pauseMs,
    fenced: isFenced,
    archive_delete_delay_ms: snapshot.archiveDeleteDelayMs,
    partitions: partitions.map((partition) => ({
      ...partitionJson(partition),
      leader: partition.leader,
      leader_epoch: partition.leaderEpoch,
      start_offset: partition.startOffset,
      end_offset: partition.endOffset,
      compacted: partition.isCompacted,
      mirrored_end_offset: partition.mirroredEnd ?? null,
    })),
    skipped_partitions: skippedPartitions.map(partitionJson),
  }
}

function partitionJson({ topic, topicId, partition }: NamedPartition) {
  return { topic, topic_id: topicId, partition }
}
