import { existsSync } from 'node:fs'
import { hostname } from 'node:os'
import { join, resolve } from 'node:path'
import { InvalidArgumentError, Option } from 'commander'
import type { Snapshot } from '../../../sdk/javascript/src/generated/paths.ts'
import { PartitionReadError } from '../../backup/cluster-source.ts'
import { KafkaClusterSource } from '../../backup/kafka-cluster-source.ts'
import { Repository } from '../../backup/repository/repository.ts'
import { InvalidEntryError } from '../../broker/metadata/cluster-entry.ts'
import type { Cluster } from '../../kafka-client/cluster.ts'
import type { BackupReport, ClusterSnapshot } from '../../model/broker/cluster-snapshot.ts'
import { StorageError } from '../../storage/files/storage-error.ts'
import { type ObjectStore, StoreError, type StoreLock } from '../../storage/objects/object-store.ts'
import { openObjectStore } from '../../storage/objects/open-store.ts'
import { CliError, EXIT_FAILED, EXIT_NOT_FOUND, EXIT_USAGE, usageError } from '../common/cli-error.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { BrokerHttpClient, type HttpOptions } from '../common/http/broker-http-client.ts'
import { BrokerHttpError, hasHttpStatus } from '../common/http/broker-http-error.ts'
import type { Io } from '../common/io/io.ts'
import { parseBytes, parseDirectory } from '../common/option-parsers.ts'
import { type EncryptionKeyOptions, resolveRepositoryKey, withKeyOptions } from './encryption-key.ts'

/** Options of every `backup` command that specify how to access the backup repository. */
export interface RepositoryAccessOptions extends EncryptionKeyOptions {
  readonly endpoint?: string
  readonly region?: string
}

/** How long a command waits for the repository lock before it logs that it is waiting. */
const LOCK_WAIT_NOTICE_MS = 1_000

/** The options that `backup create` and `backup schedule` share. */
export interface BackupOptions extends RepositoryAccessOptions, HttpOptions {
  readonly partial?: boolean
  readonly rate?: number
}

/** Adds `--partial`, which lets a backup succeed despite offline or unreadable partitions. */
export function withPartialOption(command: CliCommand): CliCommand {
  return command.option(
    '--partial',
    'do not fail the backup on offline or unreadable partitions; keep their records from earlier backups',
  )
}

/** Adds the `<repository>` argument, the S3 options and the encryption key options to a backup command. */
export function withRepositoryArgument(command: CliCommand): CliCommand {
  return withKeyOptions(command)
    .argument('<repository>', 'backup repository: a directory or s3://BUCKET/PREFIX', parseRepositoryLocation)
    .option('--endpoint <url>', 'URL of an S3-compatible store, such as MinIO (default: $AWS_ENDPOINT_URL)')
    .option('--region <name>', 'S3 region (default: from the AWS environment variables or config files)')
}

/**
 * Parses a backup repository location. URLs other than `s3://` are rejected, because they would be mistaken
 * for local directory names.
 */
export function parseRepositoryLocation(text: string): string {
  if (/^\w[\w+.-]+:\//.test(text) && !/^s3:\/\/[^/]/.test(text))
    throw new InvalidArgumentError('expected a directory or s3://BUCKET/PREFIX.')
  return parseDirectory(text)
}

/**
 * Runs `work` on an existing backup repository, which is decrypted with the key from the options. Throws
 * CliError.
 */
export function withRepository<Result>(
  io: Io,
  location: string,
  options: RepositoryAccessOptions,
  work: (repository: Repository) => Promise<Result>,
): Promise<Result> {
  return withStore(io, location, options, async (store) =>
    work(await openRepository(io, store, options, false)),
  )
}

/**
 * Reads the encryption key and opens the backup repository. With `isForBackup`, the caller must hold the
 * object store's lock.
 */
export async function openRepository(
  io: Io,
  store: ObjectStore,
  options: EncryptionKeyOptions,
  isForBackup: boolean,
): Promise<Repository> {
  const key = await resolveRepositoryKey(io, options)
  return Repository.open(store, {
    key,
    isForBackup,
    randomBytes: (count) => io.environment.randomBytes(count),
  })
}

/** Runs `work` on the raw objects of a backup repository. Object store errors become a CliError. */
export async function withStore<Result>(
  io: Io,
  location: string,
  { endpoint, region }: RepositoryAccessOptions,
  work: (store: ObjectStore) => Promise<Result>,
): Promise<Result> {
  const resolvedLocation = location.startsWith('s3://') ? location : resolve(location)
  // A backup in a data directory would be deleted together with the data.
  if (existsSync(join(resolvedLocation, 'meta.properties')))
    throw usageError(
      `${location} is a broker's data directory; pass the path of a repository, preferably on another disk`,
    )
  try {
    return await work(await openObjectStore(resolvedLocation, { endpoint, region }, io.environment))
  } catch (error) {
    throw translateBackupError(error)
  }
}

/**
 * Converts object store errors, disk errors and errors from moved partitions to a CliError. Returns other
 * errors unchanged.
 */
export function translateBackupError(error: unknown): unknown {
  if (error instanceof InvalidEntryError) return new CliError(error.message)
  if (error instanceof StoreError) {
    const code =
      error.kind === 'missing' ? EXIT_NOT_FOUND : error.kind === 'rejected' ? EXIT_USAGE : EXIT_FAILED
    return new CliError(error.message, code)
  }
  if (error instanceof StorageError) return new CliError(error.message)
  if (error instanceof PartitionReadError)
    return new CliError(
      `could not read a consistent backup: ${error.message} (retry, or use --partial to back up all other partitions)`,
    )
  return error
}

/** Acquires the backup repository lock. Logs the current holder if the wait exceeds one second. */
export function lockStore(
  io: Io,
  store: ObjectStore,
  timeoutMs: number,
  isStopped: () => boolean = () => false,
): Promise<StoreLock> {
  const holder = `${hostname()}, process ${process.pid}`
  const startMs = io.environment.monotonicMs()
  let hasLoggedWait = false
  return store.lock(holder, timeoutMs, (message) => {
    if (isStopped())
      throw new CliError(
        'interrupted while waiting for the backup repository lock, which another process holds',
      )
    if (hasLoggedWait || io.environment.monotonicMs() - startMs < LOCK_WAIT_NOTICE_MS) return
    hasLoggedWait = true
    io.log(`waiting for the backup repository lock: ${message}`)
  })
}

/**
 * Creates a backup source that reads records over the Kafka protocol and requests cluster snapshots over
 * HTTP.
 */
export function createBackupSource(io: Io, cluster: Cluster, options: HttpOptions): KafkaClusterSource {
  const http = new BrokerHttpClient(io, options)
  return new KafkaClusterSource(cluster, {
    async takeSnapshot(isPartial) {
      try {
        const { data } = await http.POST('/v1/backups/snapshots', { body: { partial: isPartial } })
        return snapshotFromResponse(data)
      } catch (error) {
        // A retry cannot fix missing permissions, so report a usage error.
        if (hasHttpStatus(error, 401, 403)) throw usageError(error.message)
        if (!isPartial && error instanceof BrokerHttpError && error.problem['partial_possible'] === true)
          error.message += ' (use --partial to back up all other partitions)'
        throw error
      }
    },
    async setHold(id, isHeld) {
      const request = { params: { path: { id } } }
      if (isHeld) await http.PUT('/v1/backups/holds/{id}', request)
      else await http.DELETE('/v1/backups/holds/{id}', request)
    },
    async checksums(snapshotRanges) {
      const ranges = snapshotRanges.map(
        ({ topicId, partition, leader, leaderEpoch, endOffset, from, to }) => {
          return {
            topic_id: topicId,
            partition,
            leader,
            leader_epoch: leaderEpoch,
            end_offset: endOffset,
            from,
            to,
          }
        },
      )
      return (await http.POST('/v1/backups/checksums', { body: { ranges } })).data.checksums
    },
  })
}

/** Reports a committed backup to the brokers. If this fails, they overstate the age until the next backup. */
export async function sendBackupReport(io: Io, options: HttpOptions, report: BackupReport): Promise<void> {
  const body = {
    repository: report.repository.slice(-300),
    snapshot_id: report.snapshotId,
    cluster_id: report.clusterId,
    created_at_ms: report.takenAtMs,
    interval_ms: report.intervalMs && Math.ceil(report.intervalMs),
    encrypted: report.isEncrypted,
    behind_partitions: report.behindCount,
  }
  try {
    await new BrokerHttpClient(io, options).POST('/v1/backups/reports', { body })
  } catch (error) {
    if (!(error instanceof CliError)) throw error
    io.log(`failed to report the backup to the brokers: ${error.message}`)
  }
}

/** Converts a cluster snapshot from the broker's HTTP response to the form that the backup code uses. */
function snapshotFromResponse(snapshot: Snapshot): ClusterSnapshot {
  return {
    id: snapshot.id,
    clusterId: snapshot.cluster_id,
    takenAtMs: snapshot.created_at_ms,
    featureLevel: snapshot.feature_level,
    pauseMs: snapshot.pause_ms,
    isFenced: snapshot.fenced,
    archiveDeleteDelayMs: snapshot.archive_delete_delay_ms,
    partitions: snapshot.partitions.map((entry) => ({
      topic: entry.topic,
      topicId: entry.topic_id,
      partition: entry.partition,
      leader: entry.leader,
      leaderEpoch: entry.leader_epoch,
      startOffset: entry.start_offset,
      endOffset: entry.end_offset,
      isCompacted: entry.compacted,
      mirroredEnd: entry.mirrored_end_offset ?? undefined,
    })),
    skippedPartitions: snapshot.skipped_partitions.map(({ topic, topic_id: topicId, partition }) => ({
      topic,
      topicId,
      partition,
    })),
  }
}

/** Creates the `--rate` option, which throttles a backup. */
export function rateOption(): Option {
  const description = 'maximum bytes per second to read from the brokers, such as 50M'
  return new Option('--rate <bytes>', description).argParser(parseBytes)
}

/** A mistyped directory would look like a repository without backups. @throws CliError */
export function checkRepositoryExists(location: string, action: string): void {
  if (!location.startsWith('s3://') && !existsSync(location))
    throw new CliError(`cannot ${action}: directory ${location} does not exist`, EXIT_NOT_FOUND)
}
