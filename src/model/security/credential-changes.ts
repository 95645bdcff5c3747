/** An entry of a security table. A user's entry has the SCRAM keys of each mechanism. */
type Entry = ReadonlyMap<string, string>

/** The security tables whose entries a user's login can create. */
export const DERIVED_CREDENTIAL_TABLES = ['api-key', 'delegation-token', 'session'] as const

/** Returns the `keys` of a user's `StoredCredential`, which are empty if the user does not exist. */
export function serializeUserKeys(user: Entry | undefined): string {
  return [...(user?.values() ?? [])].sort().join(' ')
}

/** Determines which API keys, delegation tokens and console sessions end with changes to users (ADR 80). */
export class CredentialChanges {
  /** The users who lose a password, including deleted users. */
  readonly #replaced = new Set<string | undefined>()
  readonly #deleted = new Set<string | undefined>()

  get isEmpty(): boolean {
    return this.#replaced.size === 0
  }

  /** Adds a change to a user's `current` entry. A null value deletes the keys of that mechanism. */
  add(user: string, current: Entry | undefined, fields: readonly (readonly [string, string | null])[]): void {
    const lost = fields.filter(
      ([mechanism, keys]) => current?.has(mechanism) && current.get(mechanism) !== keys,
    )
    if (lost.length > 0) this.#replaced.add(user)
    if (lost.length === current?.size && fields.every(([, keys]) => keys === null)) this.#deleted.add(user)
  }

  /** Adds a user who has lost a password in a broker's config. `isDeleted` is true if it has no other password. */
  addConfigured(user: string, isDeleted: boolean): void {
    this.#replaced.add(user)
    if (isDeleted) this.#deleted.add(user)
  }

  /** Returns whether a derived credential ends, because its owner or the password of its requester is gone. */
  ends(derived: Entry): boolean {
    return this.#deleted.has(derived.get('owner')) || this.#replaced.has(derived.get('requester'))
  }
}
