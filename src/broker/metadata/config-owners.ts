import { OWNER_CONFIGS, sourceConfigOf } from '../options/topic-config.ts'

/**
 * Returns whether `name` is a hidden topic config that records which client enabled a service on the topic.
 * Clients cannot read, set or delete these configs.
 */
export function isOwnerConfig(name: string): boolean {
  return name === OWNER_CONFIGS.counter || name === OWNER_CONFIGS.delayed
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
  const { isCounted, delayedTarget } = sourceConfigOf(new Map(configs))
  return [
    ...(isCounted ? [[OWNER_CONFIGS.counter, owner ?? ''] as const] : []),
    ...(delayedTarget === null ? [] : [[OWNER_CONFIGS.delayed, owner ?? ''] as const]),
  ]
}
