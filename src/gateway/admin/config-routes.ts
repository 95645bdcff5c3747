import { compareStrings } from '../../base/page-collector.ts'
import { defineRoute } from '../../endpoint/define-route.ts'
import { jsonResponse } from '../../endpoint/http-route.ts'
import {
  arrayOf,
  boolean,
  enumOf,
  exactObject,
  nonNegativeInteger,
  nullableString,
  object,
  string,
} from '../../endpoint/json-schemas.ts'
import {
  alterConfigs,
  type ConfigChange,
  type ConfigKind,
  type ConfigResource,
  explainConfigs,
  overrideWarnings,
} from '../../kafka-client/admin/config-admin.ts'
import { estimateRetentionLoss } from '../../kafka-client/admin/retention-loss.ts'
import type { Cluster } from '../../kafka-client/cluster.ts'
import { httpProblemError } from '../http/problem.ts'
import type { AdminContext } from './admin-route.ts'
import { resolveGroupKey } from './groups/group-reader.ts'

const CHANGES_MAX = 100
const CONFIG_NAME = { type: 'string', maxLength: 255 } as const

/** The schema of config values by name. The length limit keeps each value within a Kafka string. */
export const CONFIG_VALUES = {
  type: 'object',
  description: 'The configs to set, by name. All values are strings.',
  maxProperties: CHANGES_MAX,
  propertyNames: CONFIG_NAME,
  additionalProperties: { type: 'string', maxLength: 8_000 },
} as const

const PARAMETERS = {
  type: enumOf(['topic', 'broker', 'group'], 'The resource type.'),
  name: string('The topic name, group key or broker ID. The broker `all` holds the cluster-wide defaults.', {
    minLength: 1,
  }),
}

const CONFIG = object('Config', {
  description: 'One config of a resource.',
  properties: {
    name: string('The config name.'),
    value: nullableString('The effective value. Null if it is sensitive or not set.'),
    default: nullableString('The value that applies if the resource does not override it.'),
    source: string(
      'The origin of the value: `topic`, `group`, `broker`, `all brokers`, `broker file` or `default`.',
    ),
    overridden: boolean('Whether the value is set on the resource itself.'),
    read_only: boolean('Whether a change requires a restart of the broker.'),
    sensitive: boolean('Whether the value is a secret.'),
    type: string('The Kafka config type, such as `boolean`, `long` or `list`.'),
    documentation: string('The purpose of the config.'),
  },
})

const CONFIG_LIST = object('ConfigList', {
  description: 'All configs of a resource.',
  properties: { configs: arrayOf(CONFIG, 'The configs, sorted by name.') },
})

const CHANGES = exactObject('ConfigChanges', {
  description: 'Changes to the configs of one resource.',
  properties: {
    set: CONFIG_VALUES,
    unset: arrayOf(CONFIG_NAME, 'The configs to reset to their defaults.', { maxItems: CHANGES_MAX }),
    dry_run: boolean('If true, validates the changes and reports their `deletion`, but applies nothing.'),
  },
  required: [],
})

const CHANGED = object('ConfigsChanged', {
  description: 'The changes were applied, unless the request was a dry run.',
  properties: {
    changed: arrayOf(CONFIG_NAME, 'The names of the configs that were set or reset.'),
    warnings: arrayOf(
      { type: 'string' },
      'For the broker `all`, the brokers that keep an override of a changed config. Omitted if there are none.',
    ),
    deletion: object('RetentionLoss', {
      description: 'In a dry run, what a change of retention would delete. Omitted if it deletes nothing.',
      properties: {
        records: nonNegativeInteger('The estimated number of records, counted in offsets.'),
        description: string(
          'The estimate as a sentence, which also names partitions that could not be counted.',
        ),
      },
    }),
  },
  required: ['changed'],
})

const parameters = { type: 'topic', name: 'orders' }

/** The routes that read and change configs. */
export const CONFIG_ROUTES = {
  listConfigs: defineRoute('GET', '/v1/configs/:type/:name', {
    summary: 'List the configs of a topic, broker or group',
    description: 'Requires `describe-configs` on the topic or group, or on the cluster for a broker.',
    example: {
      parameters,
      response: {
        configs: [
          {
            name: 'retention.ms',
            value: '86400000',
            default: '604800000',
            source: 'topic',
            overridden: true,
            read_only: false,
            sensitive: false,
            type: 'long',
            documentation: 'How long records are retained.',
          },
        ],
      },
    },
    requires: 'authentication',
    parameters: PARAMETERS,
    responseSchemas: { 200: CONFIG_LIST },
    async handle({ parameters: { type, name } }, { cluster }: AdminContext) {
      const entries = await explainConfigs(cluster, await resourceOf(cluster, type, name))
      const configs = entries
        .sort((a, b) => compareStrings(a.name, b.name))
        .map(({ inherited, origin, own, readOnly, ...rest }) => ({
          ...rest,
          default: inherited,
          source: origin,
          overridden: own,
          read_only: readOnly,
        }))
      return jsonResponse(200, { configs })
    },
  }),
  changeConfigs: defineRoute('POST', '/v1/configs/:type/:name', {
    summary: 'Change the configs of a topic, broker or group',
    description:
      'Applies all changes atomically, and keeps the other configs. Requires `alter-configs` on the topic or group, or on the cluster for a broker.',
    example: {
      parameters,
      request: { set: { 'retention.ms': '86400000' } },
      response: { changed: ['retention.ms'] },
    },
    requires: 'authentication',
    parameters: PARAMETERS,
    body: CHANGES,
    responseSchemas: { 200: CHANGED },
    async handle({ parameters: { type, name }, body }, { cluster }: AdminContext) {
      const changes = new Map<string, ConfigChange>(Object.entries(body.set ?? {}))
      for (const config of body.unset ?? []) {
        if (changes.has(config))
          throw httpProblemError('bad-request', `config ${config} is changed more than once`)
        changes.set(config, null)
      }
      const resource = await resourceOf(cluster, type, name)
      await alterConfigs(cluster, resource, changes, { validateOnly: body.dry_run === true })
      const deletion = body.dry_run ? await estimateRetentionLoss(cluster, resource, changes) : null
      const changed = [...changes.keys()]
      const warnings = type === 'broker' && name === 'all' ? await overrideWarnings(cluster, changed) : []
      return jsonResponse(200, {
        changed,
        ...(deletion && { deletion }),
        ...(warnings.length > 0 && { warnings }),
      })
    },
  }),
}

async function resourceOf(cluster: Cluster, kind: ConfigKind, name: string): Promise<ConfigResource> {
  if (kind === 'group') return { kind, name: await resolveGroupKey(cluster, name) }
  if (kind === 'topic' || cluster.nodeIds.map(String).includes(name)) return { kind, name }
  if (name === 'all') return { kind, name: '' }
  throw httpProblemError(
    'not-found',
    `broker ${name} is unknown or offline: use ${cluster.nodeIds.join(', ')} or all`,
  )
}
