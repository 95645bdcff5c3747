import { OWNER_CONFIGS, sourceConfigOf } from '../options/topic-config.ts'

/** Returns whether a name is one of the hidden topic configs that store owners. Clients cannot read, set or delete them. */
export function isOwnerConfig(name: string): boolean {
  return name === OWNER_CONFIGS.counter || name === OWNER_CONFIGS.delayed
}

/**
 * Returns the changes that record `owner` for each service that the given configs start. A config that is removed keeps its
 * owner: the service still has records to process, and the client that removed the config has not been authorized for them.
 */
export function ownerChanges(
  given: ReadonlyMap<string, string>,
  owner: string | undefined,
): readonly (readonly [name: string, value: string | null])[] {
  const { isCounted, delayedTarget } = sourceConfigOf(new Map(given))
  return [
    ...(isCounted ? [[OWNER_CONFIGS.counter, owner ?? null] as const] : []),
    ...(delayedTarget === null ? [] : [[OWNER_CONFIGS.delayed, owner ?? null] as const]),
  ]
}
