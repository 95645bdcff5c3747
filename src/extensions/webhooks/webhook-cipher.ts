import type { Keyring } from '../../model/security/keyring.ts'
import { mapCredentials, webhookOrigin } from './credentials.ts'
import type { WebhookDefinition } from './definition.ts'
import type { Webhook } from './state/commands.ts'

/**
 * Encrypts and decrypts the secrets of webhooks. The state machine, its log and its stored responses only
 * ever have ciphertext. Each value is bound to its webhook and field. A credential that is sent to the
 * receiver is also bound to the receiver's origin, so editing the URL in a backup does not redirect it.
 */
export class WebhookCipher {
  readonly #keyring: Keyring
  /**
   * Caches decrypted definitions. The worker detects changes by object identity, so each definition must be
   * decrypted only once.
   */
  readonly #decrypted = new WeakMap<WebhookDefinition, WebhookDefinition>()
  readonly #secrets = new WeakMap<Webhook['secrets'], Webhook['secrets']>()

  constructor(keyring: Keyring) {
    this.#keyring = keyring
  }

  encryptSecret(id: string, secret: string): string {
    return this.#keyring.encrypt(secret, contextOf(id, null, 'secret'))
  }

  /** Returns the plaintext of a signing secret, or null if it cannot be decrypted. */
  decryptSecret(id: string, stored: string): string | null {
    return this.#keyring.decrypt(stored, contextOf(id, null, 'secret'))
  }

  encryptDefinition(id: string, definition: WebhookDefinition): WebhookDefinition {
    const origin = webhookOrigin(definition)
    return mapCredentials(definition, (value, field) =>
      this.#keyring.encrypt(value, contextOf(id, origin, field)),
    )
  }

  /** Returns the plaintext of a credential in a webhook's definition, or null if it cannot be decrypted. */
  decryptCredential({ id, definition }: Webhook, stored: string, field: string): string | null {
    return this.#keyring.decrypt(stored, contextOf(id, webhookOrigin(definition), field))
  }

  /**
   * Returns the webhook with plaintext secrets, or null if one that deliveries need cannot be decrypted.
   * Previous signing secrets that cannot be decrypted are left out, so that a rotation repairs a webhook.
   */
  decrypt(webhook: Webhook): Webhook | null {
    const definition = this.#decrypted.get(webhook.definition) ?? this.#decryptDefinition(webhook)
    if (definition === null) return null
    this.#decrypted.set(webhook.definition, definition)
    const cached = this.#secrets.get(webhook.secrets)
    if (cached !== undefined) return { ...webhook, definition, secrets: cached }
    const secrets = []
    for (const [index, stored] of webhook.secrets.entries()) {
      const secret = this.decryptSecret(webhook.id, stored.secret)
      if (secret !== null) secrets.push({ ...stored, secret })
      else if (index === 0 && definition.mode !== 'raw') return null
    }
    if (secrets.length === webhook.secrets.length) this.#secrets.set(webhook.secrets, secrets)
    return { ...webhook, definition, secrets }
  }

  #decryptDefinition(webhook: Webhook): WebhookDefinition | null {
    let isComplete = true
    const definition = mapCredentials(webhook.definition, (stored, field) => {
      const plaintext = this.decryptCredential(webhook, stored, field)
      isComplete &&= plaintext !== null
      return plaintext ?? stored
    })
    return isComplete ? definition : null
  }
}

function contextOf(id: string, origin: string | null, field: string): string {
  return JSON.stringify(['webhook', id, origin, field])
}
