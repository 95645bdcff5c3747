import { rethrowAssertion } from '../../base/assert.ts'
import { messageOf } from '../../base/errors.ts'
import { PeriodicTask } from '../../base/timing.ts'
import { openEncryptedDirectory } from '../../storage/encryption/encrypted-directory.ts'
import type { KeyRing } from '../../storage/encryption/key-ring.ts'
import { type KeySource, readKeys } from '../../storage/encryption/key-source.ts'
import type { FileSystem } from '../../storage/files/file-system.ts'
import { type ReencryptionContext, Reencryptor } from './reencryptor.ts'

/** How often the re-encryption checks whether it is due. */
const TICK_MS = 5000

/** The file system is the one that does not decrypt. */
export type EncryptionSettings = Pick<
  ReencryptionContext,
  'options' | 'environment' | 'logger' | 'fileSystem'
>

/** Encryption at rest for one broker: its file system, key rotation, and the re-encryption of older segments. */
export class BrokerEncryption {
  readonly fileSystem: FileSystem
  readonly ring: KeyRing
  reencryptor: Reencryptor | null = null
  /** The number of reloads that have failed since the last successful one. */
  reloadFailures = 0
  readonly #settings: EncryptionSettings
  readonly #source: KeySource
  readonly #closed = new AbortController()
  readonly #tasks: PeriodicTask[] = []
  readonly #runs: Promise<void>[] = []

  private constructor(
    settings: EncryptionSettings,
    source: KeySource,
    { fileSystem, ring }: Pick<BrokerEncryption, 'fileSystem' | 'ring'>,
  ) {
    this.#settings = settings
    this.#source = source
    this.fileSystem = fileSystem
    this.ring = ring
  }

  static async open(
    settings: EncryptionSettings,
    path: string,
    source: KeySource,
  ): Promise<BrokerEncryption> {
    const { fileSystem, environment } = settings
    const keys = await readKeys(fileSystem, source)
    const opened = await openEncryptedDirectory(fileSystem, path, keys, (count) =>
      environment.randomBytes(count),
    )
    return new BrokerEncryption(settings, source, opened)
  }

  /** Starts the background tasks. The data directory must stay locked until `close` resolves. */
  start(components: Pick<ReencryptionContext, 'directory' | 'registry' | 'metadata'>): void {
    const { options, environment, logger } = this.#settings
    logger.info('encryption at rest is on', { keyId: this.ring.operatorKeyId })
    const reencryptor = new Reencryptor({ ...this.#settings, ...components }, this.ring, this.#closed.signal)
    this.reencryptor = reencryptor
    const tasks = [
      [options.get('log.encryption.key.reload.interval.ms'), () => this.#reload()],
      [TICK_MS, () => reencryptor.runIfDue()],
    ] as const
    for (const [index, [intervalMs, run]] of tasks.entries())
      this.#tasks.push(new PeriodicTask(environment, intervalMs, () => (this.#runs[index] = run())).start())
  }

  async close(): Promise<void> {
    this.#closed.abort()
    for (const task of this.#tasks) task.close()
    await Promise.all(this.#runs)
  }

  async #reload(): Promise<void> {
    const { fileSystem, logger } = this.#settings
    const previousKeyId = this.ring.operatorKeyId
    try {
      await this.ring.update(await readKeys(fileSystem, this.#source, this.#closed.signal))
      this.reloadFailures = 0
      const keyId = this.ring.operatorKeyId
      if (keyId !== previousKeyId) logger.info('encryption key rotated', { keyId, previousKeyId })
    } catch (error) {
      rethrowAssertion(error)
      if (this.#closed.signal.aborted) return
      this.reloadFailures++
      logger.error(
        'failed to reload the encryption key; the broker keeps its keys, but may fail to restart',
        {
          reason: messageOf(error),
        },
      )
    }
  }
}
