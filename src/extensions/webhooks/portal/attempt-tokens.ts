import { createCipheriv, createDecipheriv, createHash } from 'node:crypto'
import { WEBHOOK_ATTEMPTS_TOPIC } from '../attempts-topic.ts'
import { WebhookError } from '../http/problems.ts'
import type { TenantSession } from './portal-access.ts'

/** A token is one AES block, which holds an offset as decimal digits. Equal offsets must get equal tokens. */
const CIPHER = 'aes-256-ecb'
const BLOCK_BYTES = 16

/** The pattern of an attempt's ID or a cursor in the portal. */
export const ATTEMPT_TOKEN_PATTERN = `[0-9a-f]{${2 * BLOCK_BYTES}}`

/**
 * Encrypts the IDs and cursors of one tenant's attempts. They are offsets in a topic that all tenants share, so they
 * would reveal the number of the other tenants' events.
 */
export class AttemptTokens {
  readonly #key: Buffer

  constructor({ webhooks, link }: TenantSession) {
    // The topic's ID is random, the same on every broker, and never shown to a tenant.
    const topicId = webhooks.components.sourceTopics.find(WEBHOOK_ATTEMPTS_TOPIC)?.topicId
    this.#key = createHash('sha256').update(`${topicId} ${link.template.tenant}`).digest()
  }

  tokenOf(offset: string): string {
    const cipher = createCipheriv(CIPHER, this.#key, null).setAutoPadding(false)
    return cipher.update(offset.padStart(BLOCK_BYTES, '0'), 'latin1', 'hex')
  }

  /** @throws WebhookError if the token was not made for this tenant */
  offsetOf(token: string): string {
    const decipher = createDecipheriv(CIPHER, this.#key, null).setAutoPadding(false)
    const digits = decipher.update(token, 'hex', 'latin1')
    if (!/^\d+$/.test(digits))
      throw new WebhookError(
        'attempt-not-found',
        `${token} is not an attempt's ID or a cursor: reload the list`,
      )
    return digits
  }
}
