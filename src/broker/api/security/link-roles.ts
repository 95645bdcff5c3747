import { getOrCreate } from '../../../base/collections.ts'
import type { Environment } from '../../../base/environment.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import { apiError } from '../../../protocol/error-codes.ts'
import { parseMemberEntryName } from '../../../security/acl/role-entries.ts'
import type { SecurityStore } from '../../../security/security-store.ts'
import type { Handler } from '../../net/handler.ts'

/** The limits on the roles and members of one response, and on the characters of their names. */
const ELEMENTS_MAX = 50_000
const LENGTH_MAX = 4 * 1024 * 1024

/** Handles DescribeLinkRoles, which returns what a link needs to interpret the response to DescribeAcls. */
export function describeLinkRolesHandler(
  tables: SecurityStore,
  isAllowedIfNoAcl: boolean,
  environment: Environment,
): Handler<'DescribeLinkRoles'> {
  return async (request) => {
    const slice = new TimeSlice(environment)
    const all = new Map<string, { name: string; members: string[]; length: number }>()
    for (const [entryName, entry] of tables.entries('role')) {
      const user = parseMemberEntryName(entryName)
      if (user === null) continue
      for (const name of entry.keys()) {
        const role = getOrCreate(all, name, () => ({ name, members: [], length: name.length }))
        role.members.push(user)
        role.length += user.length
      }
      if (slice.isExpired) await slice.next()
    }
    let elementsLeft = Math.min(request.elementsMax, ELEMENTS_MAX)
    let lengthLeft = LENGTH_MAX
    // The smallest come first, so that one huge role does not displace the others. No role is truncated.
    const roles = [...all.values()]
      .sort((a, b) => a.members.length - b.members.length)
      .filter(({ members, length }) => {
        if (members.length >= elementsLeft || length > lengthLeft) return false
        elementsLeft -= members.length + 1
        lengthLeft -= length
        return true
      })
    return { ...apiError('NONE'), isAllowedIfNoAcl, isComplete: roles.length === all.size, roles }
  }
}
