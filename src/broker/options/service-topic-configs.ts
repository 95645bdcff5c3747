import { SOURCE_OPTIONS } from '../../extensions/service-topics-and-configs.ts'
import type { Owner } from '../../model/security/owner.ts'
import type { SourceConfig, SourceOption } from '../../model/service-topic-option.ts'
import { MIRROR_CONFIG_NAMES } from './mirror-configs.ts'
import { ARCHIVE_EPOCH_CONFIG } from './tiered-configs.ts'

/** The names of the topic configs that make a built-in service consume a topic. */
export const SOURCE_CONFIG_NAMES: readonly string[] = SOURCE_OPTIONS.map(({ name }) => name)

/** Returns the value of a service's topic config, or undefined unless it is enabled. Accepts invalid text. */
export function sourceValueOf(
  option: SourceOption,
  configs: ReadonlyMap<string, string>,
): string | undefined {
  const text = configs.get(option.name)?.trim() ?? ''
  const isEnabled = option.definition.type === 'boolean' ? text.toLowerCase() === 'true' : text !== ''
  return isEnabled ? text : undefined
}

/** Returns the topic configs of built-in services that `configs` enables. */
export function enabledSourceOptions(configs: ReadonlyMap<string, string>): readonly SourceOption[] {
  return SOURCE_OPTIONS.filter((option) => sourceValueOf(option, configs) !== undefined)
}

/** Returns whether regex subscriptions skip a topic with these configs (ADR 72). */
export function isHiddenFromPatterns(configs: ReadonlyMap<string, string>): boolean {
  return enabledSourceOptions(configs).some((option) => option.isHiddenFromPatterns)
}

/** Returns the values of the services' topic configs that `configs` enables, by name. */
export function sourceValuesOf(configs: ReadonlyMap<string, string>): SourceConfig['sourceValues'] {
  return Object.fromEntries(
    enabledSourceOptions(configs).map(({ name }) => [name, configs.get(name)!.trim()]),
  )
}

const cache = new WeakMap<ReadonlyMap<string, string>, SourceConfig>()

/**
 * Returns the part of a topic's config that built-in services use. The result is cached, so `configs` must
 * not change afterwards.
 */
export function sourceConfigOf(configs: ReadonlyMap<string, string>): SourceConfig {
  const cached = cache.get(configs)
  if (cached !== undefined) return cached
  const owners = SOURCE_OPTIONS.map((option) => [option.name, parseOwner(configs.get(ownerConfigOf(option)))])
  const config = { sourceValues: sourceValuesOf(configs), sourceOwners: Object.fromEntries(owners) }
  cache.set(configs, config)
  return config
}

/** Returns the hidden topic config that stores, as JSON, who last enabled `option` (ADR 45). */
function ownerConfigOf(option: SourceOption): string {
  return `${option.name}.owner`
}

/**
 * Parses a hidden config that records which client set another config. Returns undefined if it is
 * missing or invalid JSON. The text can come from an unvalidated client request.
 */
export function parseOwner(text: string | undefined): Owner | undefined {
  try {
    return text === undefined ? undefined : (JSON.parse(text) as Owner)
  } catch {
    return undefined
  }
}

/**
 * Returns whether a built-in service consumes a topic or ever did. The hidden configs that record who enabled
 * a service are never removed.
 */
export function hasBeenSource(configs: ReadonlyMap<string, string>): boolean {
  return SOURCE_OPTIONS.some((option) => configs.has(ownerConfigOf(option)))
}

/** Returns the hidden topic config that counts how often a service's config `name` was removed (ADR 79). */
function removalsConfigOf(name: string): string {
  return `${name}.removals`
}

/** Returns the hidden topic config that stores the last removal of `name` after which its service finished. */
export function drainedConfigOf(name: string): string {
  return `${name}.drained`
}

/** The removal of a config, such as `delayed.target`, that made a built-in service consume a topic. */
export interface SourceRemoval {
  readonly name: string
  /** Numbers the removals of this config from this topic, starting at 1. */
  readonly sequence: number
}

/** Returns the removed configs whose services may still need the topic's records. */
export function undrainedRemovalsOf(configs: ReadonlyMap<string, string>): readonly SourceRemoval[] {
  return SOURCE_CONFIG_NAMES.flatMap((name) => {
    const removals = configs.get(removalsConfigOf(name))
    return removals === configs.get(drainedConfigOf(name)) ? [] : { name, sequence: Number(removals) }
  })
}

/** Returns the config changes that count each service's config that `changes` removes or disables. */
export function removalChanges(
  current: ReadonlyMap<string, string>,
  changes: ReadonlyMap<string, string | null>,
): readonly (readonly [name: string, value: string])[] {
  const newValues = new Map(Array.from(changes, ([name, value]) => [name, value ?? '']))
  return enabledSourceOptions(current)
    .filter((option) => changes.has(option.name) && sourceValueOf(option, newValues) === undefined)
    .map(({ name }) => removalsConfigOf(name))
    .map((name) => [name, String(Number(current.get(name) ?? 0) + 1)])
}

/**
 * Returns whether `name` is a topic config in which the controller tracks how a service, a link or the archive uses the topic.
 * Clients cannot set or delete these configs, and can read only those of a link.
 */
export function isHiddenTopicConfig(name: string): boolean {
  if (MIRROR_CONFIG_NAMES.includes(name) || name === ARCHIVE_EPOCH_CONFIG) return true
  return SOURCE_OPTIONS.some((option) =>
    [ownerConfigOf(option), removalsConfigOf(option.name), drainedConfigOf(option.name)].includes(name),
  )
}

/**
 * Returns the config changes that record `owner` for each service that `configs` enables. A removed config
 * keeps its owner: the service still has records to process, and the client that removed the config has not
 * been authorized for them. A missing owner is stored as an empty string, so that `hasBeenSource` also works
 * without authentication.
 */
export function ownerChanges(
  configs: ReadonlyMap<string, string>,
  owner: string | undefined,
): readonly (readonly [name: string, value: string])[] {
  return enabledSourceOptions(configs).map((option) => [ownerConfigOf(option), owner ?? ''])
}
