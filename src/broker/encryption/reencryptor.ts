import { CompactionFilter } from '../../storage/compaction/compaction-filter.ts'
import { SegmentRewriter } from '../../storage/compaction/segment-rewriter.ts'
import type { DataDirectory } from '../../storage/directory/data-directory.ts'
import { recordFiles } from '../../storage/encryption/encrypted-directory.ts'
import type { KeyRing } from '../../storage/encryption/key-ring.ts'
import { decodeHeader } from '../../storage/encryption/segment-header.ts'
import { readEncryptionHeader } from '../../storage/encryption/unencrypted-directory.ts'
import { type FileSystem, syncDirectoryStrict } from '../../storage/files/file-system.ts'
import {
  asStorageError,
  isCorruptOrUnreadable,
  nullIfDamaged,
  nullIfMissing,
} from '../../storage/files/storage-error.ts'
import type { Log } from '../../storage/log/log.ts'
import type { Segment } from '../../storage/log/segment.ts'
import type { BrokerSettings } from '../broker-settings.ts'
import { dynamicOption } from '../metadata/dynamic-option.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'

/** The time between passes while files remain that could not be rewritten. */
const RETRY_MS = 60_000
/** The time between passes that only update the metrics. */
const IDLE_MS = 3_600_000
/** Matches the files that the broker removes after `file.delete.delay.ms`. They need no action from the operator. */
const AWAITS_DELETION = /\.deleted$|-delete\/[^/]+$/

export interface ReencryptionContext extends Pick<BrokerSettings, 'options' | 'environment' | 'logger'> {
  /** The file system that does not decrypt. */
  readonly fileSystem: FileSystem
  readonly directory: DataDirectory
  readonly registry: PartitionRegistry
  readonly metadata: MetadataNode
}

/** A file that is not entirely encrypted with the current data key. */
interface OutdatedFile {
  readonly isPlain: boolean
  readonly byteLength: number
}

/** Rewrites unencrypted segments. On request, also rewrites those with older data keys, and then drops these keys. */
export class Reencryptor {
  /** By path. Null until the first pass has read all headers. */
  outdated: Map<string, OutdatedFile> | null = null
  readonly #context: ReencryptionContext
  readonly #ring: KeyRing
  readonly #signal: AbortSignal
  readonly #bytesPerSecondMax: () => number
  readonly #retiresKeys: () => boolean
  /** The data key and the setting of the last pass, and when to repeat it if neither changes. */
  #last = { goal: '', dueMs: 0 }
  /** The data key that every file had in the last pass, or null. */
  #soleKeyId: number | null = null

  constructor(context: ReencryptionContext, ring: KeyRing, signal: AbortSignal) {
    const { options, metadata } = context
    this.#context = context
    this.#ring = ring
    this.#signal = signal
    this.#bytesPerSecondMax = dynamicOption('log.encryption.io.max.bytes.per.second', options, metadata)
    this.#retiresKeys = dynamicOption('log.encryption.retire.old.keys', options, metadata)
  }

  async runIfDue(): Promise<void> {
    const { environment, logger } = this.#context
    const goal = `${this.#ring.currentId} ${this.#retiresKeys()}`
    if (goal === this.#last.goal && environment.monotonicMs() < this.#last.dueMs) return
    const delayMs = await this.#pass().catch((error) => {
      logger.warn('failed to check the encryption of segments', { reason: asStorageError(error, '').message })
      return RETRY_MS
    })
    this.#last = { goal, dueMs: environment.monotonicMs() + delayMs }
  }

  /** Resolves to the time until the next pass. */
  // biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
  async #pass(): Promise<number> {
    const { registry, logger } = this.#context
    const keyId = this.#ring.currentId
    const wasSoleKey = this.#soleKeyId === keyId
    this.#soleKeyId = null
    const isComplete = await this.#survey(keyId)
    if (this.#signal.aborted) return 0
    const outdated = this.outdated!
    const isDue = (file?: OutdatedFile) => file !== undefined && (file.isPlain || this.#retiresKeys())
    const countBefore = outdated.size
    for (const partition of [...registry.partitions()]) {
      const { log } = partition
      try {
        for (const segment of [...log.batches.segments.list])
          if (isDue(outdated.get(segment.logPath)) && (await this.#rewrite(log, segment)))
            outdated.delete(segment.logPath)
      } catch (error) {
        const failure = asStorageError(error, log.path)
        if (isCorruptOrUnreadable(failure)) partition.reportReadError(failure)
        logger.error('failed to encrypt a segment', { path: failure.path, reason: failure.message })
      }
    }
    if (outdated.size < countBefore) return 0
    const remaining = [...outdated.keys()].filter((path) => isDue(outdated.get(path)))
    const path = remaining.find((name) => !AWAITS_DELETION.test(name))
    if (path !== undefined) logger.warn('a file still lacks the current encryption key', { path })
    if (remaining.length > 0 || !isComplete) return RETRY_MS
    if (!this.#retiresKeys() || this.#ring.dataKeyCount === 1) return IDLE_MS
    // The operator may bring back the missing files of a damaged log.
    const isDamaged = ({ log }: { log: Log }) => log.damage !== null || log.corruptRanges.count > 0
    if (outdated.size > 0 || [...registry.partitions()].some(isDamaged)) return RETRY_MS
    this.#soleKeyId = keyId
    // One pass can miss a file that is renamed meanwhile.
    if (!wasSoleKey) return 0
    // A power failure could bring back a segment that retention has deleted. Without its key, startup would fail.
    for (const { log } of [...registry.partitions()]) {
      if (this.#signal.aborted) return 0
      await log.guardWrite(() => syncDirectoryStrict(this.#context.fileSystem, log.path), log.path)
    }
    if (!(await this.#context.directory.wal.purge())) return RETRY_MS
    await this.#ring.dropKeysBefore(keyId)
    logger.info('old data keys dropped')
    return IDLE_MS
  }

  /** Reads the header of every file, and sets `outdated`. Resolves to false if a file has vanished or is unreadable. */
  async #survey(keyId: number): Promise<boolean> {
    const { fileSystem, options } = this.#context
    const outdated = new Map<string, OutdatedFile>()
    let isComplete = true
    for await (const path of recordFiles(fileSystem, options.dataDirectory)) {
      if (this.#signal.aborted) return false
      const read = async () => {
        const byteLength = (await fileSystem.stat(path))?.byteLength ?? 0
        const header = await readEncryptionHeader(fileSystem, path)
        const isOutdated = header === null || decodeHeader(header).some((stream) => stream.keyId !== keyId)
        if (isOutdated && byteLength > 0) outdated.set(path, { isPlain: header === null, byteLength })
      }
      if ((await read().catch(nullIfMissing).catch(nullIfDamaged)) === null) isComplete = false
    }
    this.outdated = outdated
    return isComplete
  }

  /** Replaces a segment with a copy that has the same bytes. Resolves to false if that must be repeated later. */
  async #rewrite(log: Log, segment: Segment): Promise<boolean> {
    const { segments } = log.batches
    const isStopped = () => this.#signal.aborted
    const rewriter = new SegmentRewriter(log, {
      endOffset: 0,
      bytesPerSecondMax: this.#bytesPerSecondMax(),
      isStopped,
    })
    await rewriter.run(async () => {
      rewriter.throwIfStopped()
      if (!segments.list.includes(segment) || segment.byteLength === 0) return
      if (!(await rewriter.prepareRewrite(segment))) return
      await rewriter.rewrite(CompactionFilter.forCopy(), [segment])
      await log.guardWrite(() => segments.unlinkDeletedNow(), log.path)
    })
    return !segments.list.includes(segment)
  }
}
