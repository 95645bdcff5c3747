import { messageOf } from '../../base/errors.ts'
import { withTimeout } from '../../base/timing.ts'
import { toBaseUnit } from '../../base/units.ts'
import { type ApiError, ERROR_CODES } from '../../protocol/error-codes.ts'
import type { DescribeConfigsResponseResultConfig } from '../../protocol/generated/index.ts'
import { ignoreClientError, KafkaError, missingEntryError, throwOnError } from '../client-error.ts'
import type { Cluster } from '../cluster.ts'

/** The kinds of resources that have a configuration. */
export type ConfigKind = 'topic' | 'broker' | 'group'

/**
 * A topic, broker or group that has configs. A broker resource with an empty name holds the cluster-wide
 * defaults.
 */
export interface ConfigResource {
  readonly kind: ConfigKind
  readonly name: string
}

/** The source of a config value, as reported by DescribeConfigs. */
type ConfigOrigin = (typeof ORIGINS)[keyof typeof ORIGINS] | 'unknown'

/** One config of a resource. `value` is null if the config is sensitive or not set. */
interface ConfigEntry {
  readonly name: string
  readonly value: string | null
  readonly origin: ConfigOrigin
  /** Whether the value is set on the resource itself rather than inherited, so it can be unset. */
  readonly own: boolean
  readonly readOnly: boolean
  readonly sensitive: boolean
}

/**
 * A change to one config. A string sets the value, null resets it to the inherited value, and `append` and
 * `subtract` edit a list.
 */
export type ConfigChange = string | null | { readonly append: string } | { readonly subtract: string }
export type ConfigChanges = ReadonlyMap<string, ConfigChange>

const RESOURCE_TYPE = { topic: 2, broker: 4, group: 32 } as const satisfies Record<ConfigKind, number>
const OVERRIDES_TIMEOUT_MS = 3_000
const OPERATION_SET = 0
const OPERATION_DELETE = 1
const OPERATION_APPEND = 2
const OPERATION_SUBTRACT = 3

/** The names of Kafka's config types, by protocol code. */
const TYPES = ['unknown', 'boolean', 'string', 'int', 'short', 'long', 'double', 'list', 'class', 'password']

const ORIGINS = {
  1: 'topic',
  2: 'broker',
  3: 'all brokers',
  4: 'broker file',
  5: 'default',
  7: 'client metrics',
  8: 'group',
} as const

/**
 * Returns the named configs of a resource, or all of them if `names` is null, sorted by name.
 * @throws KafkaError if the request fails
 */
export async function describeConfigs(
  cluster: Cluster,
  resource: ConfigResource,
  names: readonly string[] | null = null,
): Promise<ConfigEntry[]> {
  return (await fetchConfigs(cluster, resource, names)).sort((a, b) => (a.name < b.name ? -1 : 1))
}

/**
 * Returns the configs of a topic, broker or group in the broker's order. `describeConfigs` sorts them by
 * name.
 */
export async function fetchConfigs(
  cluster: Cluster,
  resource: ConfigResource,
  names: readonly string[] | null,
) {
  const configs = await requestConfigs(cluster, resource, names, false)
  return configs.map((config) => toConfigEntry(resource, config))
}

/** Resolves to those of the `wanted` configs whose effective value differs, each with that value. */
export async function differingConfigs(
  cluster: Cluster,
  resource: ConfigResource,
  wanted: Readonly<Record<string, string>>,
): Promise<{ readonly name: string; readonly value: string | null }[]> {
  const names = Object.keys(wanted)
  const entries = names.length === 0 ? [] : await fetchConfigs(cluster, resource, names)
  // Brokers ignore the case of a boolean, and the spaces and order in a list.
  const normalize = (text: string) =>
    text
      .split(',')
      .map((item) => item.trim().replace(/^(true|false)$/i, (word) => word.toLowerCase()))
      .sort()
      .join()
  return names
    .map((name) => ({ name, value: entries.find((entry) => entry.name === name)?.value ?? null }))
    .filter(({ name, value }) => normalize(value ?? '') !== normalize(configValue(name, wanted[name]!)))
}

/** Resolves to a warning for each broker whose own override hides one of these cluster-wide configs, or that cannot tell. */
export async function overrideWarnings(cluster: Cluster, names: readonly string[]): Promise<string[]> {
  const check = async (id: number) => {
    const reading = fetchConfigs(cluster, { kind: 'broker', name: `${id}` }, names).catch(ignoreClientError)
    const entries = await withTimeout(cluster.environment, OVERRIDES_TIMEOUT_MS, reading, undefined)
    if (!entries) return `broker ${id} could not be checked for overrides, which take precedence`
    return entries
      .filter(({ own }) => own)
      .map(
        ({ name, value }) =>
          `broker ${id} keeps its override ${name}=${value ?? '(hidden)'}: to remove it, run 'millrace config unset broker ${id} ${name}'`,
      )
  }
  return names.length === 0 ? [] : (await Promise.all(cluster.nodeIds.map(check))).flat()
}

/** Returns all configs of a resource, each with its type, its documentation and the value that it inherits. */
export async function explainConfigs(cluster: Cluster, resource: ConfigResource) {
  return (await requestConfigs(cluster, resource, null, true)).map((config) => {
    const entry = toConfigEntry(resource, config)
    const fallback = config.synonyms.find(({ source }) => source !== config.configSource)
    const inherited = entry.own ? synonymValue(config.name, fallback) : entry.value
    return {
      ...entry,
      inherited,
      type: TYPES[config.configType] ?? 'unknown',
      documentation: config.documentation ?? '',
    }
  })
}

/** Returns the value of a synonym in the unit of the config `name`: `log.retention.hours` is one of `retention.ms`. */
export function synonymValue(name: string, synonym?: { name: string; value: string | null }): string | null {
  const unit = name.endsWith('.ms') && /\.([hm])(?:ours|inutes)$/.exec(synonym?.name ?? '')?.[1]
  const value = synonym?.value ?? null
  return unit && Number(value) > 0 ? toBaseUnit(name, `${Number(value)}${unit}`) : value
}

async function requestConfigs(
  cluster: Cluster,
  resource: ConfigResource,
  names: readonly string[] | null,
  isDetailed: boolean,
) {
  const body = {
    resources: [{ ...resourceFields(resource), configurationKeys: names && [...names] }],
    includeSynonyms: isDetailed,
    includeDocumentation: isDetailed,
  }
  const result = await cluster.withRetries({}, async () => {
    const nodeId = targetBrokerId(resource)
    const response = await (nodeId === null
      ? cluster.sendToAny('DescribeConfigs', body)
      : cluster.sendToNode(nodeId, 'DescribeConfigs', body))
    return response.results[0]
  })
  checkResult(result, resource, 'read')
  return result!.configs
}

function toConfigEntry(
  resource: ConfigResource,
  { name, value, configSource, readOnly, isSensitive }: DescribeConfigsResponseResultConfig,
): ConfigEntry {
  const origin = ORIGINS[configSource as keyof typeof ORIGINS] ?? 'unknown'
  return { name, value, origin, own: isSetOnResource(resource, origin), readOnly, sensitive: isSensitive }
}

/**
 * Changes the configs of one resource atomically. `validateOnly` performs a dry run. `viaController` allows
 * changing an offline broker's configs, which Apache Kafka rejects.
 * @throws KafkaError such as INVALID_CONFIG or UNKNOWN_TOPIC_OR_PARTITION
 */
export async function alterConfigs(
  cluster: Cluster,
  resource: ConfigResource,
  changes: ConfigChanges,
  options: { validateOnly?: boolean; viaController?: boolean } = {},
): Promise<void> {
  const configs = [...changes].map(([name, change]) => ({ name, ...operationOf(name, change) }))
  const resources = [{ ...resourceFields(resource), configs }]
  const body = { validateOnly: options.validateOnly === true, resources }
  const result = await cluster.withRetries({}, async () => {
    const nodeId = options.viaController === true ? null : targetBrokerId(resource)
    const response = await (nodeId === null
      ? cluster.sendToController('IncrementalAlterConfigs', body)
      : cluster.sendToNode(nodeId, 'IncrementalAlterConfigs', body))
    const [first] = response.responses
    if (first?.errorCode === ERROR_CODES.NOT_CONTROLLER) checkResult(first, resource, 'change')
    return first
  })
  checkResult(result, resource, 'change')
}

/**
 * Returns a config value as brokers read it, with a duration such as `7d` or a size such as `1GiB` as a number.
 * @throws KafkaError INVALID_CONFIG if the duration or size is invalid
 */
export function configValue(name: string, text: string): string {
  try {
    return toBaseUnit(name, text)
  } catch (error) {
    throw new KafkaError(ERROR_CODES.INVALID_CONFIG, `set ${name}`, { brokerMessage: messageOf(error) })
  }
}

function operationOf(name: string, change: ConfigChange): { value: string | null; configOperation: number } {
  if (change === null) return { value: null, configOperation: OPERATION_DELETE }
  if (typeof change === 'string') return { value: configValue(name, change), configOperation: OPERATION_SET }
  return 'append' in change
    ? { value: change.append, configOperation: OPERATION_APPEND }
    : { value: change.subtract, configOperation: OPERATION_SUBTRACT }
}

/**
 * Throws if a config result is missing or has an error. Call it outside the retry loop so that an unknown
 * topic fails immediately.
 */
function checkResult(result: ApiError | undefined, resource: ConfigResource, verb: 'read' | 'change'): void {
  if (result === undefined) throw missingEntryError(formatResource(resource))
  const operation = `${verb} the configuration of ${formatResource(resource)}`
  throwOnError(result.errorCode, operation, result.errorMessage, resource)
}

/** Returns the ID of the broker that must handle a per-broker config request, or null for other resources. */
function targetBrokerId({ kind, name }: ConfigResource): number | null {
  return kind === 'broker' && name !== '' ? Number(name) : null
}

function isSetOnResource({ kind, name }: ConfigResource, origin: ConfigOrigin): boolean {
  if (kind === 'broker') return origin === (name === '' ? 'all brokers' : 'broker')
  return origin === kind
}

export function formatResource({ kind, name }: ConfigResource): string {
  return kind === 'broker' && name === '' ? 'all brokers' : `${kind} ${name}`
}

function resourceFields({ kind, name }: ConfigResource) {
  return { resourceType: RESOURCE_TYPE[kind], resourceName: name }
}
