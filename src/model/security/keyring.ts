import { createCipheriv, createDecipheriv, createHmac } from 'node:crypto'
import { precondition } from '../../base/assert.ts'
import { LINE_END } from '../../base/text.ts'

export const SECRETS_KEY_BYTES = 32
/** The maximum number of keys in one key file. */
export const SECRETS_KEYS_MAX = 16
/** The name of the key file in a data directory, and among the files of `millrace security init`. */
export const SECRETS_KEY_NAME = 'secrets.key'

const PREFIX = 'millrace-encrypted:v1:'
const CIPHER = 'aes-256-gcm'
const NONCE_BYTES = 12
const TAG_BYTES = 16
const ID_LENGTH = 12
const KEY_LINE = /^[A-Za-z0-9+/]{43}=$/

interface DerivedKey {
  readonly id: string
  readonly cipherKey: Buffer
  readonly macKey: Buffer
}

/**
 * Parses a key file, which has one base64 key per line. Returns null if the file has no keys or is malformed.
 */
export function parseKeyFile(text: string): readonly Buffer[] | null {
  const lines = text
    .split(LINE_END)
    .map((line) => line.trim())
    .filter((line) => line !== '' && !line.startsWith('#'))
  const isValid = lines.length > 0 && lines.length <= SECRETS_KEYS_MAX && lines.every((l) => KEY_LINE.test(l))
  return isValid ? lines.map((line) => Buffer.from(line, 'base64')) : null
}

export function formatKeyFile(keys: readonly Buffer[]): string {
  return keys.map((key) => `# Millrace secrets key ${derive(key).id}\n${key.toString('base64')}\n`).join('')
}

/** The ID of the key that encrypted a stored value, or null if the value is not encrypted. */
export function keyIdOf(stored: string): string | null {
  return stored.startsWith(PREFIX) ? stored.slice(PREFIX.length, PREFIX.length + ID_LENGTH) : null
}

/**
 * Encrypts the secrets that services store in their logs, with AES-256-GCM (ADR 48). The first key encrypts,
 * and every key decrypts. A stored value is `millrace-encrypted:v1:KEY_ID:base64url(nonce, ciphertext, tag)`.
 *
 * The nonce is an HMAC of the context and the plaintext. Equal secrets in the same context therefore encrypt
 * to equal values, so a state machine can detect an unchanged definition without the key.
 */
export class Keyring {
  #keys: readonly DerivedKey[] = []
  /** Why this broker must not encrypt new secrets, as a message for clients and operators; null if it may. */
  unavailableReason: string | null = null

  constructor(keys: readonly Buffer[] = []) {
    this.load(keys)
  }

  load(keys: readonly Buffer[]): void {
    this.#keys = keys.map(derive)
    this.unavailableReason = keys.length === 0 ? 'this broker has no secrets key' : null
  }

  /** The public IDs of the keys. The first is the ID of the key that encrypts. */
  get keyIds(): readonly string[] {
    return this.#keys.map(({ id }) => id)
  }

  /**
   * Encrypts a secret. `context` names the definition and field, and the value decrypts only with the same
   * context. Check `unavailableReason` first.
   */
  encrypt(plaintext: string, context: string): string {
    const key = this.#keys[0]
    precondition(key !== undefined, 'a secret cannot be encrypted without a key')
    const nonce = mac(key.macKey, JSON.stringify(['nonce', context, plaintext])).subarray(0, NONCE_BYTES)
    const cipher = createCipheriv(CIPHER, key.cipherKey, nonce).setAAD(Buffer.from(context))
    const bytes = Buffer.concat([nonce, cipher.update(plaintext), cipher.final(), cipher.getAuthTag()])
    return `${PREFIX}${key.id}:${bytes.toString('base64url')}`
  }

  /**
   * Decrypts a stored secret. Returns null if the key is missing, or if the value was modified or belongs to
   * another context. An unencrypted value counts as modified.
   */
  decrypt(stored: string, context: string): string | null {
    const keyId = keyIdOf(stored)
    const key = this.#keys.find(({ id }) => id === keyId)
    const bytes = Buffer.from(stored.slice(PREFIX.length + ID_LENGTH + 1), 'base64url')
    if (key === undefined || bytes.length < NONCE_BYTES + TAG_BYTES) return null
    const decipher = createDecipheriv(CIPHER, key.cipherKey, bytes.subarray(0, NONCE_BYTES))
    decipher.setAAD(Buffer.from(context)).setAuthTag(bytes.subarray(-TAG_BYTES))
    const plaintext = decipher.update(bytes.subarray(NONCE_BYTES, -TAG_BYTES))
    try {
      decipher.final()
    } catch {
      return null
    }
    return plaintext.toString()
  }

  /** A keyed hash of `text`. Unlike a plain hash, it does not let a reader of the log test guesses. */
  fingerprint(text: string): string {
    const key = this.#keys[0]
    precondition(key !== undefined, 'a fingerprint cannot be computed without a key')
    return mac(key.macKey, JSON.stringify(['fingerprint', text])).toString('base64url')
  }
}

function derive(key: Buffer): DerivedKey {
  return {
    id: mac(key, 'millrace secrets key id').toString('hex').slice(0, ID_LENGTH),
    cipherKey: mac(key, 'millrace secrets encryption'),
    macKey: mac(key, 'millrace secrets authentication'),
  }
}

function mac(key: Buffer, text: string): Buffer {
  return createHmac('sha256', key).update(text).digest()
}
