import type { TlsIdentity } from '../../base/http-sender.ts'
import type { Definition } from './definition.ts'

/** A definition with the field names of the HTTP API. Two of them differ from the keys that are stored in the log. */
export interface ApiDefinition extends Omit<Definition, 'parked_max' | 'tls'> {
  readonly max_parked?: number
  readonly tls?: Omit<TlsIdentity, 'authority'> & { readonly ca?: string }
}

/** Converts a definition from a request to the form that is stored. */
export function fromApiNames(definition: ApiDefinition): Definition {
  const tls = definition.tls && { tls: renamed(definition.tls, 'ca', 'authority') }
  return renamed({ ...definition, ...tls }, 'max_parked', 'parked_max') as Definition
}

/** Converts a stored definition to the form that responses use. */
export function toApiNames(definition: Definition): ApiDefinition {
  const tls = definition.tls && { tls: renamed(definition.tls, 'authority', 'ca') }
  return renamed({ ...definition, ...tls }, 'parked_max', 'max_parked') as ApiDefinition
}

/** Keeps the order of the keys, because definitions are compared as JSON text. */
function renamed(fields: object, from: string, to: string): object {
  return Object.fromEntries(Object.entries(fields).map(([key, value]) => [key === from ? to : key, value]))
}
