import type { Uuid } from '../../base/uuid.ts'
import { partitionName } from '../files/file-names.ts'
import { type FileSystem, readWhole } from '../files/file-system.ts'
import { FormatError } from '../files/format-error.ts'
import { StorageError } from '../files/storage-error.ts'
import {
  type EpochStart,
  parseLeaderEpochCheckpoint,
  parseOffsetCheckpoint,
  parsePartitionMetadata,
} from './checkpoint-files.ts'

/** The facts in Kafka's own small files about partition directories, mainly those that the journal does not list. */
export class Adoption {
  readonly #fileSystem: FileSystem
  readonly #path: string
  readonly #checkpoints = new Map<string, Promise<ReadonlyMap<string, number>>>()

  constructor(fileSystem: FileSystem, path: string) {
    this.#fileSystem = fileSystem
    this.#path = path
  }

  /** The log start offset, null where nothing says so. */
  startOffsetOf(topic: string, partition: number): Promise<number | null> {
    return this.#offsetIn('log-start-offset-checkpoint', partitionName(topic, partition))
  }

  /** The offset up to which the log was once fsynced; null if no readable checkpoint has it. */
  recoveryPointOf(name: string): Promise<number | null> {
    return this.#offsetIn('recovery-point-offset-checkpoint', name).catch(() => null)
  }

  async #offsetIn(file: string, name: string): Promise<number | null> {
    if (!this.#checkpoints.has(file)) this.#checkpoints.set(file, this.#load(`${this.#path}/${file}`))
    return (await this.#checkpoints.get(file))?.get(name) ?? null
  }

  async #load(path: string): Promise<ReadonlyMap<string, number>> {
    const bytes = await readWhole(this.#fileSystem, path)
    const offsets = new Map<string, number>()
    if (bytes === null || bytes.length === 0) return offsets
    for (const entry of parsed(path, () => parseOffsetCheckpoint(bytes.toString('utf8')))) {
      offsets.set(partitionName(entry.topic, entry.partition), entry.offset)
    }
    return offsets
  }

  /** The topic id of a partition's directory, null where it has none. */
  async topicIdOf(name: string): Promise<Uuid | null> {
    const path = `${this.#path}/${name}/partition.metadata`
    const bytes = await readWhole(this.#fileSystem, path)
    if (bytes === null) return null
    return parsed(path, () => parsePartitionMetadata(bytes.toString('utf8')))
  }

  /**
   * Rejects a partition directory that was moved here from another of `topics`, because its records would be served under
   * the wrong name and ACLs. A `partition.metadata` file that is merely damaged is ignored.
   *
   * @throws StorageError 'mismatch'
   */
  async checkOwner(name: string, topicId: Uuid, topics: ReadonlyMap<Uuid, string>): Promise<void> {
    const found = await this.topicIdOf(name).catch((error: unknown) => {
      if (error instanceof StorageError && error.fault === 'corrupt') return null
      throw error
    })
    const owner = found === null || found === topicId ? undefined : topics.get(found)
    if (owner === undefined) return
    const message = `the directory belongs to topic ${owner}, according to its partition.metadata file: move it back`
    throw new StorageError('mismatch', `${this.#path}/${name}`, message)
  }

  /** The leader epochs of a partition, as far as its directory says; the batches say the rest. */
  async epochsOf(name: string): Promise<readonly EpochStart[]> {
    const path = `${this.#path}/${name}/leader-epoch-checkpoint`
    const bytes = await readWhole(this.#fileSystem, path)
    if (bytes === null || bytes.length === 0) return []
    return parsed(path, () => parseLeaderEpochCheckpoint(bytes.toString('utf8')))
  }
}

function parsed<T>(path: string, parse: () => T): T {
  try {
    return parse()
  } catch (error) {
    if (error instanceof FormatError) throw new StorageError('corrupt', path, error.message, { cause: error })
    throw error
  }
}
