import { OWNER_CONFIGS, sourceConfigOf } from '../options/topic-config.ts'

/** Returns whether a name is one of the hidden topic configs that store owners. Clients cannot read, set or delete them. */
export function isOwnerConfig(name: string): boolean {
  return name === OWNER_CONFIGS.counter || name === OWNER_CONFIGS.delayed
}

/**
 * Returns the changes that record `owner` for each service that the given configs start. A config that is removed keeps its
 * owner: the service still has records to process, and the client that removed the config has not been authorized for them.
 * A missing owner is stored as an empty text, so that `hasBeenSource` also works without authentication.
 */
export function ownerChanges(
  given: ReadonlyMap<string, string>,
  owner: string | undefined,
): readonly (readonly [name: string, value: string])[] {
  const { isCounted, delayedTarget } = sourceConfigOf(new Map(given))
  return [
    ...(isCounted ? [[OWNER_CONFIGS.counter, owner ?? ''] as const] : []),
    ...(delayedTarget === null ? [] : [[OWNER_CONFIGS.delayed, owner ?? ''] as const]),
  ]
}
