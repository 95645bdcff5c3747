import type { Principal, StoredCredential } from '../base/access.ts'
import type { AccessStore, Entry, EntryChange } from './access-store.ts'

/** The entries that one user may have in a table to which users add by themselves, and the characters of their texts. */
const ENTRIES_MAX = 1_000
const LENGTH_MAX = 512 * 1024
/** The tables of what users own. */
const OWNED = ['api-key', 'delegation-token'] as const

/**
 * Whether a user may have a further entry beside its others. All tables and configurations of a cluster share one room: without a bound
 * anybody who can log in could fill it, and no rule could be made any more.
 */
export function mayOwn(entries: ReadonlyMap<string, Entry>, owner: string, { texts }: EntryChange): boolean {
  let count = 1
  let length = 0
  for (const [, text] of texts) length += text?.length ?? 0
  for (const entry of entries.values()) {
    if (entry.get('owner') !== owner) continue
    count++
    for (const text of entry.values()) length += text.length
  }
  return count <= ENTRIES_MAX && length <= LENGTH_MAX
}

/** The limits that a new API key or delegation token inherits from its source, so that it cannot outlive it. */
interface InheritedLimits {
  /** The latest expiry, in ms since 1970; infinite if the creator's login does not expire. */
  readonly expiresMsMax: number
  /** The passwords of the creator and of the owner, if they are users in the metadata. */
  readonly preconditions: readonly StoredCredential[]
}

/** Call it before the first `await` of a request, while the owner that the request names still exists. */
export function inheritedLimits(store: AccessStore, owner: string, creator?: Principal): InheritedLimits {
  const preconditions = creator?.credential === undefined ? [] : [creator.credential]
  const [stored] = store.entries('user').get(owner) ?? []
  if (stored !== undefined) preconditions.push({ user: owner, mechanism: stored[0], keys: stored[1] })
  return { expiresMsMax: creator?.expiresMs ?? Number.POSITIVE_INFINITY, preconditions }
}

/**
 * The changes that remove the API keys and delegation tokens of these users. The controller removes any that remain
 * together with the user; removing the known ones first keeps that batch small.
 */
export function removalsOf(store: AccessStore, owners: ReadonlySet<string>): readonly EntryChange[] {
  if (owners.size === 0) return []
  return OWNED.flatMap((table) =>
    Array.from(store.entries(table))
      .filter(([, entry]) => owners.has(entry.get('owner') ?? '') || owners.has(entry.get('requester') ?? ''))
      .map(([name, entry]) => ({
        table,
        name,
        texts: Array.from(entry.keys(), (text) => [text, null] as const),
      })),
  )
}
