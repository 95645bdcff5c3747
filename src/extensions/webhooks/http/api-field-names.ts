import type { TlsIdentity } from '../../../base/http-sender.ts'
import type { WebhookDefinition } from '../definition.ts'

/**
 * A webhook definition with the field names of the HTTP API. Two of them differ from the keys that are stored
 * in the log.
 */
export interface ApiWebhookDefinition extends Omit<WebhookDefinition, 'parked_max' | 'tls'> {
  readonly max_parked?: number
  readonly tls?: Omit<TlsIdentity, 'authority'> & { readonly ca?: string }
}

/** Converts a definition from a request to the form that is stored. */
export function fromApiNames(definition: ApiWebhookDefinition): WebhookDefinition {
  const tls = definition.tls && { tls: renameKey(definition.tls, 'ca', 'authority') }
  return renameKey({ ...definition, ...tls }, 'max_parked', 'parked_max') as WebhookDefinition
}

/** Converts a stored definition to the form that responses use. */
export function toApiNames(definition: WebhookDefinition): ApiWebhookDefinition {
  const tls = definition.tls && { tls: renameKey(definition.tls, 'authority', 'ca') }
  return renameKey({ ...definition, ...tls }, 'parked_max', 'max_parked') as ApiWebhookDefinition
}

/**
 * Returns a copy with one key renamed. Preserves the key order, because definitions are compared as JSON
 * text.
 */
function renameKey(fields: object, from: string, to: string): object {
  return Object.fromEntries(Object.entries(fields).map(([key, value]) => [key === from ? to : key, value]))
}
