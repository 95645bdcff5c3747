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
   * Rejects a partition directory that was moved here from another of `topics`, because its records would be
   * served under the wrong name and ACLs. A `partition.metadata` file that is merely damaged is ignored.
   *
   * @throws StorageError 'mismatch'
   */
  async checkOwner(name: string, topicId: Uuid, topics: ReadonlyMap<Uuid, string>): Promise<void> {
    const storedId = await this.readTopicId(name).catch((error: unknown) => {
      if (error instanceof StorageError && error.kind === 'corrupt') return null
      throw error
    })
    const owner = storedId === null || storedId === topicId ? undefined : topics.get(storedId)
    if (owner === undefined) return
    const message = `the directory belongs to topic ${owner}, according to its partition.metadata file: move it back`
    throw new StorageError('mismatch', `${this.#path}/${name}`, message)
  }

  /**
   * Returns the entries of the partition's `leader-epoch-checkpoint`. The log's batches may contain further
   * epochs.
   */
  async readLeaderEpochs(name: string): Promise<readonly EpochStart[]> {
    return (await this.#parseUnlessEmpty(`${name}/leader-epoch-checkpoint`, parseLeaderEpochCheckpoint)) ?? []
  }
}

/** Returns `KafkaFileReader.checkOwner` for the logs in the journal of the data directory at `path`. */
export function createOwnerCheck(
  fileSystem: FileSystem,
  path: string,
  { groups }: Journal,
): (group: JournalGroup) => Promise<void> {
  const reader = new KafkaFileReader(fileSystem, path)
  const topics = new Map([...groups.values()].map(({ topicId, topic }) => [topicId, topic]))
  return async ({ topic, partition, topicId }) => {
    if (topics.size > 1) await reader.checkOwner(partitionName(topic, partition), topicId, topics)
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
