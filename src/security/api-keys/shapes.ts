import type { JsonSchema } from '../../base/http-route.ts'
import { exactObject, object } from '../../base/json-shapes.ts'
import { MEMBERS } from '../rules/shapes.ts'

const SCOPE_MAX = 100
const YEARS_MS = 100 * 366 * 86_400_000

const { type, pattern, name, operation } = MEMBERS
const SCOPE: JsonSchema = {
  type: 'array',
  minItems: 1,
  maxItems: SCOPE_MAX,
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

export const ID_PARAMETER: Readonly<Record<string, JsonSchema>> = { id: ID }

export const NEW_KEY: JsonSchema = {
  ...exactObject(
    {
      owner: { ...OWNER, description: 'The user that the API key authenticates as. Default: the caller.' },
      description: { ...DESCRIPTION, default: '' },
      expires_in_ms: {
        type: 'integer',
        minimum: 1_000,
        maximum: YEARS_MS,
        description: 'The lifetime of the API key in milliseconds. If omitted, the key never expires.',
      },
      scope: SCOPE,
    },
    [],
  ),
  title: 'NewApiKey',
  description: 'The settings of a new API key.',
}

const SHOWN = {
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
const ALWAYS_SHOWN = ['id', 'owner', 'description', 'created', 'expires']

export const KEY: JsonSchema = {
  ...object(SHOWN, ALWAYS_SHOWN),
  title: 'ApiKey',
  description: 'An API key, without its secret.',
}

export const MADE_KEY: JsonSchema = {
  ...object(
    {
      ...SHOWN,
      key: {
        type: 'string',
        description: 'The secret of the API key. It is returned only once, in this response.',
      },
    },
    [...ALWAYS_SHOWN, 'key'],
  ),
  title: 'CreatedApiKey',
  description: 'The new API key, including its secret.',
}

export const KEYS: JsonSchema = {
  ...object({ keys: { type: 'array', items: KEY, description: 'The API keys, newest first.' } }),
  title: 'ApiKeys',
  description: 'The API keys that the caller can see, without their secrets.',
}
