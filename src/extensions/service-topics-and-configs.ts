import { KAFKA_RESOURCE_TYPES, type ResourceType } from '../model/security/access-control.ts'
import type { ListEntry } from '../model/service-manifest.ts'
import { SERVICE_MANIFESTS } from './services.ts'

/** The topic configs that make a built-in service consume a topic. */
export const SOURCE_OPTIONS = SERVICE_MANIFESTS.flatMap(({ sourceOption }) => sourceOption ?? [])

/** The internal topics in which built-in services publish their history to clients. */
export const SERVICE_HISTORY_TOPICS = SERVICE_MANIFESTS.flatMap(({ historyTopic }) => historyTopic ?? [])

/** The internal topics through which built-in services pass work to each other. */
export const SERVICE_CALLS_TOPICS = SERVICE_MANIFESTS.flatMap(({ callsTopics }) => callsTopics ?? [])

/** The ordinary topics to which the SDKs write for built-in services. */
export const SERVICE_INPUT_TOPICS = SERVICE_MANIFESTS.flatMap(({ inputTopic }) => inputTopic ?? [])

/** The OpenAPI tags of the built-in services. */
export const SERVICE_TAGS = SERVICE_MANIFESTS.flatMap(({ openApiTags }) => openApiTags ?? []).sort(byOrder)

/** The ACL resource types of the built-in services. They are hidden from Kafka clients. */
export const SERVICE_RESOURCES = SERVICE_MANIFESTS.flatMap(({ resourceTypes }) => resourceTypes ?? []).sort(
  byOrder,
)

/** All ACL resource types: Kafka's, then those of the built-in services. */
export const RESOURCE_TYPES: readonly ResourceType[] = [
  ...KAFKA_RESOURCE_TYPES,
  ...SERVICE_RESOURCES.map(({ name }) => name),
]

function byOrder(a: ListEntry, b: ListEntry): number {
  return (a.order ?? Number.MAX_SAFE_INTEGER) - (b.order ?? Number.MAX_SAFE_INTEGER)
}
