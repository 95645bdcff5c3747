import { hostname } from 'node:os'
import { resolve } from 'node:path'
import { type Command, InvalidArgumentError } from 'commander'
import { ClientSource } from '../src/backup/client-source.ts'
import { type Compaction, type Cut, MovedError } from '../src/backup/cluster-source.ts'
import { Repository } from '../src/backup/repository/repository.ts'
import { type ObjectStore, StoreError, type StoreLock } from '../src/backup/store/object-store.ts'
import { openStore } from '../src/backup/store/open-store.ts'
import type { Cluster } from '../src/client/cluster.ts'
import type { Compactions, Snapshot } from '../src/http-client/generated/paths.ts'
import { StorageError } from '../src/storage/files/storage-error.ts'
import { type KeyOptions, repositoryKey, withKeyOptions } from './backup-key.ts'
import { BrokerHttp, type HttpOption, problemError } from './broker-http.ts'
import { CliError, EXIT_FAILED, EXIT_NOT_FOUND, EXIT_USAGE } from './exit-code.ts'
import type { Io } from './io.ts'
import { parseDirectory } from './parse.ts'

/** The options of all commands that have to do with backups: how their place is reached. */
export interface PlaceOptions extends KeyOptions {
  readonly endpoint?: string
  readonly region?: string
}

const NOT_ALLOWED: ReadonlySet<number> = new Set([401, 403])
/** The time after which whoever waits for another process is told so. */
const TOLD_MS = 1_000
const NO_NODE_WARNING = 'AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED'
const UNITS: Readonly<Record<string, number>> = { '': 1, k: 1e3, M: 1e6, G: 1e9 }

/** The option of those that take backups. */
export interface PartialOption {
  readonly partial?: boolean
}

export function withPartialOption(command: Command): Command {
  return command.option(
    '--partial',
    'do not fail the backup on offline or unreadable partitions; keep their records from earlier backups',
  )
}

/** Adds the argument and the options that say where backups are. */
export function withPlace(command: Command): Command {
  return withKeyOptions(command)
    .argument('<repository>', 'backup repository: a directory or s3://BUCKET/PREFIX', parsePlace)
    .option('--endpoint <url>', 'URL of an S3-compatible store, such as MinIO (default: $AWS_ENDPOINT_URL)')
    .option('--region <name>', 'S3 region (default: from the AWS environment variables or config files)')
}

/** Parses a place. What looks like an address, but is none of S3's, would be a directory of that name on this machine. */
function parsePlace(text: string): string {
  if (/^\w[\w+.-]+:\//.test(text) && !/^s3:\/\/[^/]/.test(text))
    throw new InvalidArgumentError('expected a directory or s3://BUCKET/PREFIX.')
  return parseDirectory(text)
}

/** Parses bytes a second: `500k`, `50M`. */
export function parseRate(text: string): number {
  const [, count, unit] = /^(\d{1,12})([kMG]?)B?$/.exec(text) ?? []
  const rate = Number(count) * (UNITS[unit ?? ''] ?? 0)
  if (!(rate > 0)) throw new InvalidArgumentError('expected bytes per second, such as 500k or 50M.')
  return rate
}

/** Runs `work` on an existing repository, which is decrypted with the key from the options. Throws CliError. */
export function withRepository<Result>(
  io: Io,
  place: string,
  options: PlaceOptions,
  work: (repository: Repository) => Promise<Result>,
): Promise<Result> {
  return withStore(io, place, options, async (store) => work(await openRepository(io, store, options, false)))
}

/** Reads the key and opens the repository. With `isForBackup`, the caller must hold the store's lock. */
export async function openRepository(
  io: Io,
  store: ObjectStore,
  options: KeyOptions,
  isForBackup: boolean,
): Promise<Repository> {
  const key = await repositoryKey(io, options)
  return Repository.open(store, {
    key,
    isForBackup,
    randomBytes: (count) => io.environment.randomBytes(count),
  })
}

/** Runs `work` on the raw objects of a repository. Store errors become a CliError. */
export async function withStore<Result>(
  io: Io,
  place: string,
  { endpoint, region }: PlaceOptions,
  work: (store: ObjectStore) => Promise<Result>,
): Promise<Result> {
  const found = place.startsWith('s3://') ? place : resolve(place)
  const { AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL } = io.variables
  // That the next release of its library wants a newer Node is nothing for whoever takes a backup.
  if (place.startsWith('s3://')) io.variables[NO_NODE_WARNING] ??= 'true'
  const options = { endpoint: endpoint ?? AWS_ENDPOINT_URL_S3 ?? AWS_ENDPOINT_URL, region }
  try {
    return await work(await openStore(found, options, io.environment))
  } catch (error) {
    throw asCliError(error)
  }
}

/** An error of stores, disks and moving partitions as one for the reader; any other as it is. */
export function asCliError(error: unknown): unknown {
  if (error instanceof StoreError) {
    const code =
      error.fault === 'missing' ? EXIT_NOT_FOUND : error.fault === 'refused' ? EXIT_USAGE : EXIT_FAILED
    return new CliError(error.message, code)
  }
  if (error instanceof StorageError) return new CliError(error.message)
  if (error instanceof MovedError)
    return new CliError(
      `could not read a consistent backup: ${error.message} (retry, or use --partial to back up all other partitions)`,
    )
  return error
}

/** Takes the lock of a store, and says whom it waits for. */
export function lockStore(
  io: Io,
  store: ObjectStore,
  patienceMs: number,
  isStopped: () => boolean = () => false,
): Promise<StoreLock> {
  const holder = `${hostname()}, process ${process.pid}`
  const startMs = io.environment.monotonicMs()
  let isTold = false
  return store.lock(holder, patienceMs, (message) => {
    if (isStopped())
      throw new CliError(
        'interrupted while waiting for the backup repository lock, which another process holds',
      )
    if (isTold || io.environment.monotonicMs() - startMs < TOLD_MS) return
    isTold = true
    io.note(`waiting for the backup repository lock: ${message}`)
  })
}

/** The cluster as something to be backed up. */
export function sourceOf(io: Io, cluster: Cluster, options: HttpOption): ClientSource {
  const http = new BrokerHttp(io, options)
  return new ClientSource(cluster, {
    async cut(isPartial) {
      const answer = await http.askJson('POST', '/v1/backups/snapshots', { partial: isPartial })
      // Who lacks the right to it has it no sooner for asking again.
      if (NOT_ALLOWED.has(answer.status)) throw new CliError(problemError(answer).message, EXIT_USAGE)
      const { partial_possible: isPartialPossible } = answer.body as { readonly partial_possible?: unknown }
      const advice =
        !isPartial && isPartialPossible === true ? ' (use --partial to back up all other partitions)' : ''
      if (!answer.isOk) throw problemError(answer, advice)
      return cutOf(answer.body as Snapshot)
    },
    async compactions() {
      const answer = await http.askJson('GET', '/v1/backups/compactions')
      if (!answer.isOk) throw problemError(answer)
      return compactionsOf(answer.body as Compactions)
    },
  })
}

/** Converts the HTTP response to the form that the backup code uses. */
function cutOf(snapshot: Snapshot): Cut {
  return {
    clusterId: snapshot.cluster_id,
    takenAtMs: snapshot.created_at_ms,
    heldMs: snapshot.pause_ms,
    partitions: snapshot.partitions.map((one) => ({
      topic: one.topic,
      topicId: one.topic_id,
      partition: one.partition,
      leader: one.leader,
      leaderEpoch: one.leader_epoch,
      startOffset: one.start_offset,
      endOffset: one.end_offset,
    })),
    leftOut: snapshot.skipped_partitions.map(({ topic, topic_id: topicId, partition }) => ({
      topic,
      topicId,
      partition,
    })),
  }
}

function compactionsOf({ partitions }: Compactions): readonly Compaction[] {
  return partitions.map((one) => ({
    topicId: one.topic_id,
    partition: one.partition,
    leaderEpoch: one.leader_epoch,
    compactedTo: one.compacted_to,
  }))
}
