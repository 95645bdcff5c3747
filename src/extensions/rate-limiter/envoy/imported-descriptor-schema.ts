import type { JsonSchema } from '../../api/http-route.ts'
import { exactObject } from '../../api/json-schemas.ts'
import { DESCRIPTOR_DEPTH_MAX, IMPORTED_TEXT_MAX, REPLACES_MAX } from './imported-rule.ts'

const TEXT: JsonSchema = { type: 'string', minLength: 1, maxLength: IMPORTED_TEXT_MAX }

const WILDCARD: JsonSchema = {
  title: 'EnvoyWildcard',
  ...exactObject(
    {
      order: {
        type: 'integer',
        minimum: 0,
        description: 'Among the wildcards of one level, the lowest that matches wins.',
      },
      anywhere: {
        type: 'boolean',
        description: 'If true, every `*` is a wildcard, instead of only the last character.',
      },
      shared: { type: 'boolean', description: 'If true, all matching values share one counter.' },
    },
    ['order'],
  ),
}

/** The schema of the `envoy` field of a rate limit. */
export const IMPORTED_DESCRIPTOR_SCHEMA: JsonSchema = {
  title: 'EnvoyDescriptor',
  ...exactObject(
    {
      path: {
        type: 'array',
        maxItems: DESCRIPTOR_DEPTH_MAX,
        items: {
          title: 'EnvoyDescriptorLevel',
          ...exactObject({ key: TEXT, value: TEXT, wildcard: WILDCARD }, ['key']),
        },
        description: 'The nested Envoy descriptors that lead to the rate limit, from the top level down.',
      },
      name: { ...TEXT, description: 'The name of the rate limit in the Envoy configuration.' },
      replaces: {
        type: 'array',
        maxItems: REPLACES_MAX,
        items: TEXT,
        description: 'The Envoy names of rate limits to skip in a request that matches this one.',
      },
      unlimited: { type: 'boolean', description: 'If true, matching Envoy descriptors are always allowed.' },
    },
    ['path'],
  ),
  description: 'Set by `millrace limit import`: the Envoy descriptor that the rate limit applies to.',
}
