import { arrayOf, boolean, exactObject, nonNegativeInteger } from '../../../endpoint/json-schemas.ts'
import { DESCRIPTOR_DEPTH_MAX, IMPORTED_TEXT_MAX, REPLACES_MAX } from './imported-rule.ts'

const TEXT = { type: 'string', minLength: 1, maxLength: IMPORTED_TEXT_MAX } as const

const WILDCARD = exactObject('EnvoyWildcard', {
  properties: {
    order: nonNegativeInteger('Among the wildcards of one level, the lowest that matches wins.', {
      maximum: 1_000_000,
    }),
    anywhere: boolean('If true, every `*` is a wildcard, instead of only the last character.'),
    shared: boolean('If true, all matching values share one counter.'),
  },
  required: ['order'],
})

/** The schema of the `envoy` field of a rate limit. */
export const IMPORTED_DESCRIPTOR_SCHEMA = exactObject('EnvoyDescriptor', {
  description: 'Set by `millrace limit import`: the Envoy descriptor that the rate limit applies to.',
  properties: {
    path: arrayOf(
      exactObject('EnvoyDescriptorLevel', {
        properties: { key: TEXT, value: TEXT, wildcard: WILDCARD },
        required: ['key'],
      }),
      'The nested Envoy descriptors that lead to the rate limit, from the top level down.',
      { maxItems: DESCRIPTOR_DEPTH_MAX },
    ),
    name: { ...TEXT, description: 'The name of the rate limit in the Envoy configuration.' },
    replaces: arrayOf(TEXT, 'The Envoy names of rate limits to skip in a request that matches this one.', {
      maxItems: REPLACES_MAX,
    }),
    unlimited: boolean('If true, matching Envoy descriptors are always allowed.'),
  },
  required: ['path'],
})
