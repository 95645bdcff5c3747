import { backoffMs } from '../../base/backoff.ts'
import { OptionsError } from '../../base/options.ts'
import { boundedString, listOf, nullOr, objectOf } from '../../base/peer-schemas.ts'
import { decodeText } from '../../base/text.ts'
import { PeriodicTask } from '../../base/timing.ts'
import {
  formatKeyFile,
  Keyring,
  parseKeyFile,
  SECRETS_KEY_BYTES,
  SECRETS_KEY_NAME,
  SECRETS_KEYS_MAX,
} from '../../model/security/keyring.ts'
import { parentDirectory } from '../../storage/files/file-names.ts'
import { type FileSystem, readFileIfExists, writeFileAndSync } from '../../storage/files/file-system.ts'
import { nodeFileSystem } from '../../storage/files/node-file-system.ts'
import { StorageError } from '../../storage/files/storage-error.ts'
import type { BrokerSettings } from '../broker-settings.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import type { PeerNetwork } from '../peers/peer-network.ts'

const SECRETS_KEY_REQUEST = 'secrets-key'
const REQUEST_TIMEOUT_MS = 2_000
const RETRY_MS_MIN = 100
const RETRY_MS_MAX = 5_000

interface KeyRequest {
  readonly keyIds: readonly string[]
}

interface KeyResponse extends KeyRequest {
  /**
   * The text of the key file that encrypts stored secrets, if the requesting broker has no key and the key
   * may be sent.
   */
  readonly file: string | null
}

const isKeyIds = listOf(boundedString(64), SECRETS_KEYS_MAX)
const isRequest = objectOf<KeyRequest>({ keyIds: isKeyIds })
const isResponse = objectOf<KeyResponse>({ keyIds: isKeyIds, file: nullOr(boundedString(4_096)) })

/**
 * Manages the key file with which services encrypt stored secrets, and keeps it consistent across brokers
 * (ADR 48).
 *
 * A broker without the file fetches it from another broker. If no broker has one, the broker with the lowest
 * ID creates it. A broker without a usable key still starts, because only services with stored secrets need
 * the key.
 */
export class SecretsKeyManager {
  readonly keyring = new Keyring()
  readonly #settings: BrokerSettings
  readonly #fileSystem: FileSystem
  readonly #metadata: MetadataNode
  readonly #peers: PeerNetwork | null
  readonly #path: string
  /** The IDs of the keys for encrypting stored secrets, as each of the other brokers last reported them. */
  readonly #peerKeyIds = new Map<number, readonly string[]>()
  #keys: readonly Buffer[] = []
  /** The keys that the broker used before `secrets.key.file` was set. They only decrypt. */
  #formerKeys: readonly Buffer[] = []
  /**
   * The error from reading the key file, or null. An unreadable file is never overwritten, because it may
   * hold the only copy of a key.
   */
  #readError: string | null = null
  #writeError: string | null = null
  #loggedError: string | null = null
  #retryCount = 0
  readonly #retries: PeriodicTask

  private constructor(settings: BrokerSettings, metadata: MetadataNode, peers: PeerNetwork | null) {
    const { options, fileSystem = nodeFileSystem } = settings
    this.#settings = settings
    this.#fileSystem = fileSystem
    this.#metadata = metadata
    this.#peers = peers
    const nextDelayMs = () => backoffMs(this.#retryCount++, RETRY_MS_MIN, RETRY_MS_MAX)
    this.#retries = new PeriodicTask(settings.environment, nextDelayMs, () => this.#synchronize())
    this.#path = options.get('secrets.key.file') ?? this.#defaultPath
  }

  /**
   * Loads the key file and starts synchronizing with the other brokers. Call this after broker registration,
   * when the metadata image is current.
   * @throws OptionsError if `secrets.key.file` is unreadable
   */
  static async open(
    settings: BrokerSettings,
    metadata: MetadataNode,
    peers: PeerNetwork | null,
  ): Promise<SecretsKeyManager> {
    const manager = new SecretsKeyManager(settings, metadata, peers)
    await manager.#readFormerKeys()
    await manager.#readKeyFile()
    if (manager.#readError !== null && settings.options.get('secrets.key.file') !== null)
      throw new OptionsError([`secrets.key.file: ${manager.#readError}`])
    metadata.onClose(() => manager.#retries.close())
    metadata.subscribe(({ kind }) => {
      if (kind === 'broker-unregistered') manager.#updateStatus()
    })
    // A broker without a key serves key requests only after its first synchronization: it must not report "no
    // key" while it creates one.
    if (manager.#keys.length === 0) await manager.#synchronize()
    else void manager.#synchronize()
    peers?.serve(SECRETS_KEY_REQUEST, isRequest, async (request, from) => manager.#respond(request, from!))
    return manager
  }

  /**
   * The error that `millrace cluster health` reports for the secrets key, or null if the key is usable and
   * stored.
   */
  get problem(): string | null {
    return this.keyring.unavailableReason ?? this.#readError ?? this.#writeError
  }

  get #defaultPath(): string {
    return `${this.#settings.options.dataDirectory}/${SECRETS_KEY_NAME}`
  }

  get #otherBrokers(): number[] {
    const { brokers, nodeId } = this.#metadata.image
    return [...brokers.keys()].filter((id) => id !== nodeId)
  }

  #respond({ keyIds }: KeyRequest, from: number): KeyResponse {
    const { options } = this.#settings
    this.#peerKeyIds.set(from, keyIds)
    this.#updateStatus()
    // A key that the operator distributes never crosses the network unencrypted.
    const canSend = options.get('secrets.key.file') === null || options.protocolOf('PEER').endsWith('SSL')
    const isSent =
      canSend && keyIds.length === 0 && this.#keys.length > 0 && this.keyring.unavailableReason === null
    return { keyIds: this.keyring.keyIds, file: isSent ? formatKeyFile(this.#keys) : null }
  }

  /**
   * Exchanges the IDs of the keys that encrypt stored secrets with the other brokers. Retries with backoff
   * until this broker has a stored key and has compared it with every other broker's.
   */
  async #synchronize(): Promise<void> {
    const hasKey = this.#keys.length > 0
    const queriedBrokers = this.#otherBrokers.filter((id) => !hasKey || !this.#peerKeyIds.has(id))
    const responses = await Promise.all(queriedBrokers.map((id) => this.#request(id)))
    if (this.#retries.isClosed) return
    if (!hasKey) await this.#obtainKey(queriedBrokers, responses)
    else if (this.#writeError !== null) await this.#writeKeyFile(this.#keys)
    if (this.#retries.isClosed) return
    this.#updateStatus()
    const isCompared = this.#otherBrokers.every((id) => this.#peerKeyIds.has(id))
    if (this.#keys.length > 0 && this.#writeError === null && isCompared) this.#retries.stop()
    else this.#retries.start()
  }

  async #request(id: number): Promise<KeyResponse | null> {
    if (this.#peers?.isConnected(id) !== true) return null
    const body: KeyRequest = { keyIds: this.keyring.keyIds }
    const response = await this.#peers
      .request(id, SECRETS_KEY_REQUEST, body, REQUEST_TIMEOUT_MS)
      .catch(() => null)
    if (!isResponse(response)) return null
    this.#peerKeyIds.set(id, response.keyIds)
    return response
  }

  async #obtainKey(
    queriedBrokers: readonly number[],
    responses: readonly (KeyResponse | null)[],
  ): Promise<void> {
    const { environment, logger, options } = this.#settings
    // The operator may have supplied the file since the last attempt.
    if (this.#retryCount > 0) await this.#readKeyFile()
    if (this.#keys.length > 0) return
    const received = parseKeyFile(responses.find((response) => response?.file != null)?.file ?? '')
    if (received !== null) {
      this.#loadKeys(received)
      if (this.#readError === null) await this.#writeKeyFile(received)
      logger.info('received the secrets key from another broker', { keyId: this.keyring.keyIds[0] })
      return
    }
    const hasNoKey = (id: number): boolean => responses[queriedBrokers.indexOf(id)]?.keyIds.length === 0
    const isCreator = this.#otherBrokers.every((id) => id > options.nodeId && hasNoKey(id))
    if (!isCreator || this.#readError !== null) return
    const created = [environment.randomBytes(SECRETS_KEY_BYTES)]
    // A new key must be durable before it encrypts anything.
    if (!(await this.#writeKeyFile(created))) return
    this.#loadKeys(created)
    // Creating the key in the data directory is a routine part of the first start, so it needs no warning.
    logger[options.get('secrets.key.file') === null ? 'debug' : 'warn'](
      'created a new secrets key; backups do not contain it, so keep a copy',
      { path: this.#path, keyId: this.keyring.keyIds[0] },
    )
  }

  #loadKeys(keys: readonly Buffer[]): void {
    this.#keys = keys
    const omitted = this.#formerKeys.filter((former) => !keys.some((key) => key.equals(former)))
    this.keyring.load([...keys, ...omitted].slice(0, SECRETS_KEYS_MAX))
    if (omitted.length > 0)
      this.#settings.logger.warn(
        'the data directory has an earlier secrets key that secrets.key.file lacks',
        {
          action: `append ${this.#defaultPath} to ${this.#path}, so that existing webhooks also work after a restore or on a new disk`,
        },
      )
    // Compare again, so that the other brokers learn the new key IDs.
    this.#peerKeyIds.clear()
  }

  /** Keeps the existing secrets readable after `millrace security init` has generated another key file. */
  async #readFormerKeys(): Promise<void> {
    if (this.#path === this.#defaultPath) return
    try {
      const content = await readFileIfExists(this.#fileSystem, this.#defaultPath)
      this.#formerKeys = parseKeyFile(content?.toString() ?? '') ?? []
    } catch (error) {
      // A webhook that needs an unreadable key pauses and reports that.
      if (!(error instanceof StorageError)) throw error
    }
  }

  async #readKeyFile(): Promise<void> {
    try {
      const content = await readFileIfExists(this.#fileSystem, this.#path)
      const toStorageError = (reason: string) => new StorageError('unsupported-format', this.#path, reason)
      const keys = content === null ? [] : parseKeyFile(decodeText(content, 'the file', toStorageError))
      this.#readError =
        keys === null
          ? `${this.#path} is not a valid secrets key file: it must have 1 to ${SECRETS_KEYS_MAX} lines, each with ${SECRETS_KEY_BYTES} base64-encoded bytes`
          : null
      if (keys !== null && keys.length > 0) this.#loadKeys(keys)
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
      this.#readError = `failed to read the secrets key file ${this.#path}: ${error.message}`
    }
  }

  async #writeKeyFile(keys: readonly Buffer[]): Promise<boolean> {
    try {
      await writeFileAndSync(this.#fileSystem, `${this.#path}.tmp`, Buffer.from(formatKeyFile(keys)))
      await this.#fileSystem.rename(`${this.#path}.tmp`, this.#path)
      await this.#fileSystem.syncDirectory(parentDirectory(this.#path))
      this.#writeError = null
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
      this.#writeError = `failed to write the secrets key file ${this.#path}: ${error.message}`
    }
    return this.#writeError === null
  }

  /**
   * Records in `keyring.unavailableReason` why the key that encrypts stored secrets is unusable, if it is.
   * Logs each new problem once.
   */
  #updateStatus(): void {
    this.keyring.unavailableReason = this.#keys.length === 0 ? this.#missingKeyError() : this.#mismatchError()
    const { problem } = this
    // It is normal for a new broker to be briefly without a key.
    const isNew = backoffMs(this.#retryCount, RETRY_MS_MIN, RETRY_MS_MAX) < RETRY_MS_MAX
    if (this.#keys.length === 0 && isNew && !this.#readError && !this.#writeError) return
    if (problem !== null && problem !== this.#loggedError)
      this.#settings.logger.error('the secrets key is missing or unusable', { reason: problem })
    this.#loggedError = problem
  }

  #missingKeyError(): string {
    return (
      this.#readError ??
      this.#writeError ??
      `broker ${this.#settings.options.nodeId} has no secrets key: copy the key file of another broker to ${this.#path}`
    )
  }

  /**
   * Returns an error message if this broker's key for stored secrets conflicts with the cluster's, or null
   * otherwise. A key may encrypt only if a majority of the brokers that have a key can decrypt with it.
   */
  #mismatchError(): string | null {
    const keyId = this.keyring.keyIds[0]!
    const peersWithKeys = this.#otherBrokers
      .map((id) => ({ id, keyIds: this.#peerKeyIds.get(id) ?? [] }))
      .filter(({ keyIds }) => keyIds.length > 0)
    const different = peersWithKeys.filter(({ keyIds }) => !keyIds.includes(keyId))
    if (2 * different.length < peersWithKeys.length + 1) return null
    const peerKeys = different.map(({ id, keyIds }) => `broker ${id} has key ${keyIds[0]}`).join(', ')
    return `the secrets key ${keyId} of broker ${this.#settings.options.nodeId} differs from the cluster's (${peerKeys}): give all brokers the same key file, and restart those whose file changed`
  }
}
