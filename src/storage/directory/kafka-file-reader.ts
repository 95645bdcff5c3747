import type { Uuid } from '../../base/uuid.ts'
import type { EpochStart } from '../../raft/model/term-marks.ts'
import { partitionName } from '../files/file-names.ts'
import { type FileSystem, readFileIfExists } from '../files/file-system.ts'
import { FormatError } from '../files/format-error.ts'
import { StorageError } from '../files/storage-error.ts'
import type { Journal } from '../journal/journal.ts'
import type { JournalGroup } from '../journal/journal-record.ts'
import {
  parseLeaderEpochCheckpoint,
  parseOffsetCheckpoint,
  parsePartitionMetadata,
  parsePartitionOwner,
} from './checkpoint-files.ts'

/**
 * Reads Kafka's checkpoint and `partition.metadata` files, mainly to import partitions that the Raft journal
 * does not list.
 */
export class KafkaFileReader {
  readonly #fileSystem: FileSystem
  readonly #path: string
  readonly #checkpoints = new Map<string, Promise<ReadonlyMap<string, number> | null>>()

  constructor(fileSystem: FileSystem, path: string) {
    this.#fileSystem = fileSystem
    this.#path = path
  }

  /** Returns the partition's checkpointed log start offset, or null if there is none. */
  readStartOffset(topic: string, partition: number): Promise<number | null> {
    return this.#readOffset('log-start-offset-checkpoint', partitionName(topic, partition))
  }

  /**
   * Returns the offset up to which the log was fsynced, or null if no readable checkpoint lists the
   * partition.
   */
  readRecoveryPoint(name: string): Promise<number | null> {
    return this.#readOffset('recovery-point-offset-checkpoint', name).catch(() => null)
  }

  async #readOffset(file: string, name: string): Promise<number | null> {
    if (!this.#checkpoints.has(file))
      this.#checkpoints.set(file, this.#parseUnlessEmpty(file, parseOffsetsByPartition))
    return (await this.#checkpoints.get(file))?.get(name) ?? null
  }

  #parseUnlessEmpty<T>(file: string, parse: (text: string) => T): Promise<T | null> {
    const path = `${this.#path}/${file}`
    return parseFileIfExists(this.#fileSystem, path, (text) => (text === '' ? null : parse(text)))
  }

  /** Returns the topic ID in the partition's `partition.metadata`, or null if the file is missing. */
  readTopicId(name: string): Promise<Uuid | null> {
    const path = `${this.#path}/${name}/partition.metadata`
    return parseFileIfExists(this.#fileSystem, path, parsePartitionMetadata)
  }

  /**
   * Returns the entries of the partition's `leader-epoch-checkpoint`. The log's batches may contain further
   * epochs.
   */
  async readLeaderEpochs(name: string): Promise<readonly EpochStart[]> {
    return (await this.#parseUnlessEmpty(`${name}/leader-epoch-checkpoint`, parseLeaderEpochCheckpoint)) ?? []
  }
}

/**
 * Returns a check that rejects a directory that was moved here from another log in the journal, with the StorageError
 * `mismatch`. Its records would be served under the wrong name and ACLs, and a replay of the write-ahead log would
 * overwrite them. A `partition.metadata` file that is merely damaged is ignored.
 */
export function createOwnerCheck(
  fileSystem: FileSystem,
  path: string,
  { groups }: Journal,
): (group: JournalGroup) => Promise<void> {
  const topics = new Map([...groups.values()].map(({ topicId, topic }) => [topicId, topic]))
  return async ({ topic, partition, topicId }) => {
    if (groups.size === 1) return
    const directory = `${path}/${partitionName(topic, partition)}`
    const stored = await parseFileIfExists(
      fileSystem,
      `${directory}/partition.metadata`,
      parsePartitionOwner,
    ).catch((error: unknown) => {
      if (error instanceof StorageError && error.kind === 'corrupt') return null
      throw error
    })
    if (stored === null || !topics.has(stored.topicId)) return
    const isSameTopic = stored.topicId === topicId
    if (isSameTopic && (stored.partition ?? partition) === partition) return
    const owner = isSameTopic ? `partition ${stored.partition}` : `topic ${topics.get(stored.topicId)}`
    const message = `the directory belongs to ${owner}, according to its partition.metadata file: move it back`
    throw new StorageError('mismatch', directory, message)
  }
}

/** Parses a Kafka offset checkpoint file into a map from `<topic>-<partition>` to the offset. */
export function parseOffsetsByPartition(text: string): ReadonlyMap<string, number> {
  const entries = parseOffsetCheckpoint(text)
  return new Map(entries.map(({ topic, partition, offset }) => [partitionName(topic, partition), offset]))
}

/**
 * Reads and parses a text file. Resolves to null if the file does not exist.
 * @throws StorageError `corrupt` if `parse` throws a `FormatError`
 */
export async function parseFileIfExists<T>(
  fileSystem: FileSystem,
  path: string,
  parse: (text: string) => T,
): Promise<T | null> {
  const bytes = await readFileIfExists(fileSystem, path)
  try {
    return bytes === null ? null : parse(bytes.toString('utf8'))
  } catch (error) {
    if (error instanceof FormatError) throw new StorageError('corrupt', path, error.message, { cause: error })
    throw error
  }
}
