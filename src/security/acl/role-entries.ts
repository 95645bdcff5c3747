/**
 * The name prefix of metadata entries such as `role|writer`, which record that a role exists. The other
 * entries of the `role` table, such as `user|alice`, have one field for each of that user's roles.
 */
const ROLE_ENTRY_PREFIX = 'role|'
const MEMBER_ENTRY_PREFIX = 'user|'
const ROLE_PRINCIPAL_PREFIX = 'Role:'

/** The field of a role's entry, needed because an entry without fields is deleted. In a link's role, it names the link. */
export const ROLE_EXISTS_FIELD = 'exists'

export function roleEntryName(role: string): string {
  return `${ROLE_ENTRY_PREFIX}${role}`
}

export function memberEntryName(user: string): string {
  return `${MEMBER_ENTRY_PREFIX}${user}`
}

/** Returns the role in an entry name such as `role|writer`, or null for any other kind of entry. */
export function parseRoleEntryName(entryName: string): string | null {
  return entryName.startsWith(ROLE_ENTRY_PREFIX) ? entryName.slice(ROLE_ENTRY_PREFIX.length) : null
}

/** Returns the user in a membership entry name such as `user|alice`, or null for any other kind of entry. */
export function parseMemberEntryName(entryName: string): string | null {
  return entryName.startsWith(MEMBER_ENTRY_PREFIX) ? entryName.slice(MEMBER_ENTRY_PREFIX.length) : null
}

/** Returns the ACL principal of a role: `Role:NAME`. */
export function principalOfRole(role: string): string {
  return `${ROLE_PRINCIPAL_PREFIX}${role}`
}
