import type { JsonSchema } from '../../extensions/api/http-route.ts'
import { exactObject, object } from '../../extensions/api/json-schemas.ts'
import { ACL_PROPERTIES } from '../acl/schemas.ts'

const SCOPE_RULES_MAX = 100
const LIFETIME_MS_MAX = 100 * 366 * 86_400_000

const { type, pattern, name, operation } = ACL_PROPERTIES
const SCOPE: JsonSchema = {
  type: 'array',
  minItems: 1,
  maxItems: SCOPE_RULES_MAX,
  items: {
    ...exactObject({ type, pattern: { ...pattern, default: 'literal' }, name, operation }, [
      'type',
      'name',
      'operation',
    ]),
    title: 'ApiKeyPermission',
    description:
      "An operation that the API key can perform on a resource, provided that the key's owner can too.",
  },
  description:
    "Restricts the API key to a subset of its owner's permissions. If omitted, the key has all of them.",
}
const OWNER: JsonSchema = { type: 'string', minLength: 1, maxLength: 1_000 }
const DESCRIPTION: JsonSchema = {
  type: 'string',
  maxLength: 200,
  description: 'A note on what the API key is used for.',
}
const ID: JsonSchema = { type: 'string', description: 'The ID of the API key. It is not secret.' }

export const API_KEY_ID_PARAMETER: Readonly<Record<string, JsonSchema>> = { id: ID }

export const NEW_API_KEY: JsonSchema = {
  ...exactObject(
    {
      owner: { ...OWNER, description: 'The user that the API key authenticates as. Default: the caller.' },
      description: { ...DESCRIPTION, default: '' },
      expires_in_ms: {
        type: 'integer',
        minimum: 1_000,
        maximum: LIFETIME_MS_MAX,
        description: 'The lifetime of the API key in milliseconds. If omitted, the key never expires.',
      },
      scope: SCOPE,
    },
    [],
  ),
  title: 'NewApiKey',
  description: 'The settings of a new API key.',
}

const METADATA_PROPERTIES = {
  id: ID,
  owner: { ...OWNER, description: 'The user that the API key authenticates as.' },
  description: DESCRIPTION,
  created: { type: 'string', description: 'When the API key was created (ISO 8601).' },
  expires: {
    type: ['string', 'null'],
    description: 'When the API key expires (ISO 8601), or null if it never expires.',
  },
  scope: SCOPE,
} satisfies Readonly<Record<string, JsonSchema>>
const REQUIRED_PROPERTIES = ['id', 'owner', 'description', 'created', 'expires']

export const API_KEY_METADATA: JsonSchema = {
  ...object(METADATA_PROPERTIES, REQUIRED_PROPERTIES),
  title: 'ApiKey',
  description: 'An API key, without its secret.',
}

export const CREATED_API_KEY: JsonSchema = {
  ...object(
    {
      ...METADATA_PROPERTIES,
      key: {
        type: 'string',
        description: 'The secret of the API key. It is returned only once, in this response.',
      },
    },
    [...REQUIRED_PROPERTIES, 'key'],
  ),
  title: 'CreatedApiKey',
  description: 'The new API key, including its secret.',
}

export const API_KEY_LIST: JsonSchema = {
  ...object({ keys: { type: 'array', items: API_KEY_METADATA, description: 'The API keys, newest first.' } }),
  title: 'ApiKeys',
  description: 'The API keys that the caller can see, without their secrets.',
}
