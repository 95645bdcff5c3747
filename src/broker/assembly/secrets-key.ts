import type { Timer } from '../../base/environment.ts'
import {
  formatKeyFile,
  Keyring,
  parseKeyFile,
  SECRETS_KEY_BYTES,
  SECRETS_KEY_NAME,
  SECRETS_KEYS_MAX,
} from '../../base/keyring.ts'
import { OptionsError } from '../../base/options.ts'
import { parentOf } from '../../storage/files/file-names.ts'
import { type FileSystem, readWhole, writeSynced } from '../../storage/files/file-system.ts'
import { nodeFileSystem } from '../../storage/files/node-file-system.ts'
import { StorageError } from '../../storage/files/storage-error.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import type { PeerNetwork } from '../peers/peer-network.ts'
import { listOf, nullOr, objectOf, text } from '../peers/shapes.ts'
import type { BrokerSettings } from './broker-settings.ts'

const REQUEST = 'secrets-key'
const REQUEST_TIMEOUT_MS = 2_000
const RETRY_MS_MIN = 100
const RETRY_MS_MAX = 5_000

interface KeyRequest {
  readonly keyIds: readonly string[]
}

interface KeyResponse extends KeyRequest {
  /** The text of the key file, if the requesting broker has no key and the key may be sent. */
  readonly file: string | null
}

const isKeyIds = listOf(text(64), SECRETS_KEYS_MAX)
const isRequest = objectOf<KeyRequest>({ keyIds: isKeyIds })
const isResponse = objectOf<KeyResponse>({ keyIds: isKeyIds, file: nullOr(text(4_096)) })

/**
 * Manages this broker's secrets key file, and keeps it consistent with those of the other brokers (ADR 48). A broker
 * without the file copies it from another broker. If no broker has one, the broker with the lowest ID creates it.
 * A broker without a usable key still starts, because only services with stored secrets need it.
 */
export class SecretsKey {
  readonly keyring = new Keyring()
  readonly #settings: BrokerSettings
  readonly #fileSystem: FileSystem
  readonly #metadata: MetadataNode
  readonly #peers: PeerNetwork | null
  readonly #path: string
  /** The key IDs that each of the other brokers last reported. */
  readonly #peerKeyIds = new Map<number, readonly string[]>()
  #keys: readonly Buffer[] = []
  /** Why the file could not be read. Such a file is never overwritten, because it may hold the only copy of a key. */
  #readError: string | null = null
  #writeError: string | null = null
  #loggedProblem: string | null = null
  #retryMs = RETRY_MS_MIN
  #timer: Timer | null = null
  #isClosed = false

  private constructor(settings: BrokerSettings, metadata: MetadataNode, peers: PeerNetwork | null) {
    const { options, fileSystem = nodeFileSystem } = settings
    this.#settings = settings
    this.#fileSystem = fileSystem
    this.#metadata = metadata
    this.#peers = peers
    this.#path = options.get('secrets.key.file') ?? `${options.dataDirectory}/${SECRETS_KEY_NAME}`
  }

  /** Call it after registration, when the image is current. @throws OptionsError if `secrets.key.file` is unreadable */
  static async open(
    settings: BrokerSettings,
    metadata: MetadataNode,
    peers: PeerNetwork | null,
  ): Promise<SecretsKey> {
    const key = new SecretsKey(settings, metadata, peers)
    await key.#read()
    if (key.#readError !== null && settings.options.get('secrets.key.file') !== null)
      throw new OptionsError([`secrets.key.file: ${key.#readError}`])
    metadata.onClose(() => key.#close())
    metadata.subscribe(({ kind }) => {
      if (kind === 'broker-unregistered') key.#evaluate()
    })
    // Without a key, this broker responds only afterwards: it must not report "no key" while it creates one.
    if (key.#keys.length === 0) await key.#synchronize()
    else void key.#synchronize()
    peers?.serve(REQUEST, isRequest, async (request, from) => key.#respond(request, from!))
    return key
  }

  /** The problem that `millrace cluster health` reports; null if the key is usable and stored. */
  get problem(): string | null {
    return this.keyring.problem ?? this.#readError ?? this.#writeError
  }

  #close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
  }

  get #otherBrokers(): number[] {
    const { brokers, nodeId } = this.#metadata.image
    return [...brokers.keys()].filter((id) => id !== nodeId)
  }

  #respond({ keyIds }: KeyRequest, from: number): KeyResponse {
    const { options } = this.#settings
    this.#peerKeyIds.set(from, keyIds)
    this.#evaluate()
    // A key that the operator distributes never crosses the network unencrypted.
    const maySend = options.get('secrets.key.file') === null || options.protocolOf('PEER').endsWith('SSL')
    const isSent = maySend && keyIds.length === 0 && this.#keys.length > 0 && this.keyring.problem === null
    return { keyIds: this.keyring.keyIds, file: isSent ? formatKeyFile(this.#keys) : null }
  }

  /** Repeats until this broker has a stored key and has compared it with that of every other broker. */
  async #synchronize(): Promise<void> {
    const hasKey = this.#keys.length > 0
    const asked = this.#otherBrokers.filter((id) => !hasKey || !this.#peerKeyIds.has(id))
    const responses = await Promise.all(asked.map((id) => this.#request(id)))
    if (this.#isClosed) return
    if (!hasKey) await this.#obtain(asked, responses)
    else if (this.#writeError !== null) await this.#write(this.#keys)
    if (this.#isClosed) return
    this.#evaluate()
    const isCompared = this.#otherBrokers.every((id) => this.#peerKeyIds.has(id))
    if (this.#keys.length > 0 && this.#writeError === null && isCompared) return
    this.#timer = this.#settings.environment.setTimer(this.#retryMs, () => void this.#synchronize())
    this.#retryMs = Math.min(2 * this.#retryMs, RETRY_MS_MAX)
  }

  async #request(id: number): Promise<KeyResponse | null> {
    if (this.#peers?.isConnected(id) !== true) return null
    const body: KeyRequest = { keyIds: this.keyring.keyIds }
    const response = await this.#peers.request(id, REQUEST, body, REQUEST_TIMEOUT_MS).catch(() => null)
    if (!isResponse(response)) return null
    this.#peerKeyIds.set(id, response.keyIds)
    return response
  }

  async #obtain(asked: readonly number[], responses: readonly (KeyResponse | null)[]): Promise<void> {
    const { environment, logger, options } = this.#settings
    // The operator may have supplied the file since the last attempt.
    if (this.#retryMs > RETRY_MS_MIN) await this.#read()
    if (this.#keys.length > 0) return
    const received = parseKeyFile(responses.find((response) => response?.file != null)?.file ?? '')
    if (received !== null) {
      this.#use(received)
      if (this.#readError === null) await this.#write(received)
      logger.info('received the secrets key from another broker', { keyId: this.keyring.keyIds[0] })
      return
    }
    const hasNoKey = (id: number): boolean => responses[asked.indexOf(id)]?.keyIds.length === 0
    const isCreator = this.#otherBrokers.every((id) => id > options.nodeId && hasNoKey(id))
    if (!isCreator || this.#readError !== null) return
    const created = [environment.randomBytes(SECRETS_KEY_BYTES)]
    // A new key encrypts nothing before it is durable.
    if (!(await this.#write(created))) return
    this.#use(created)
    // In a data directory, this is a routine part of the first start.
    logger[options.get('secrets.key.file') === null ? 'debug' : 'warn'](
      'created a new secrets key; backups do not contain it, so keep a copy',
      { path: this.#path, keyId: this.keyring.keyIds[0] },
    )
  }

  #use(keys: readonly Buffer[]): void {
    this.#keys = keys
    this.keyring.load(keys)
    // Compare again, so that the other brokers learn the new key IDs.
    this.#peerKeyIds.clear()
  }

  async #read(): Promise<void> {
    try {
      const content = await readWhole(this.#fileSystem, this.#path)
      const keys = content === null ? [] : parseKeyFile(content.toString())
      this.#readError =
        keys === null
          ? `${this.#path} is not a valid secrets key file: it must have 1 to ${SECRETS_KEYS_MAX} lines, each with ${SECRETS_KEY_BYTES} base64-encoded bytes`
          : null
      if (keys !== null && keys.length > 0) this.#use(keys)
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
      this.#readError = `failed to read the secrets key file ${this.#path}: ${error.message}`
    }
  }

  async #write(keys: readonly Buffer[]): Promise<boolean> {
    try {
      await writeSynced(this.#fileSystem, `${this.#path}.tmp`, Buffer.from(formatKeyFile(keys)))
      await this.#fileSystem.rename(`${this.#path}.tmp`, this.#path)
      await this.#fileSystem.syncDirectory(parentOf(this.#path))
      this.#writeError = null
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
      this.#writeError = `failed to write the secrets key file ${this.#path}: ${error.message}`
    }
    return this.#writeError === null
  }

  /** Updates `keyring.problem`, and logs each new problem once. */
  #evaluate(): void {
    this.keyring.problem = this.#keys.length === 0 ? this.#missingKey() : this.#mismatch()
    const { problem } = this
    // A new broker normally has no key for a moment.
    if (this.#keys.length === 0 && this.#retryMs < RETRY_MS_MAX && !this.#readError && !this.#writeError)
      return
    if (problem !== null && problem !== this.#loggedProblem)
      this.#settings.logger.error('the secrets key is missing or unusable', { reason: problem })
    this.#loggedProblem = problem
  }

  #missingKey(): string {
    return (
      this.#readError ??
      this.#writeError ??
      `broker ${this.#settings.options.nodeId} has no secrets key: copy the key file of another broker to ${this.#path}`
    )
  }

  /** A key may encrypt only if a majority of the brokers that have a key can decrypt with it. */
  #mismatch(): string | null {
    const keyId = this.keyring.keyIds[0]!
    const others = this.#otherBrokers
      .map((id) => ({ id, keyIds: this.#peerKeyIds.get(id) ?? [] }))
      .filter(({ keyIds }) => keyIds.length > 0)
    const different = others.filter(({ keyIds }) => !keyIds.includes(keyId))
    if (2 * different.length < others.length + 1) return null
    const theirs = different.map(({ id, keyIds }) => `broker ${id} has key ${keyIds[0]}`).join(', ')
    return `the secrets key ${keyId} of broker ${this.#settings.options.nodeId} differs from the cluster's (${theirs}): give all brokers the same key file, and restart those whose file changed`
  }
}
