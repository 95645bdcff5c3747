import { getOrCreate, groupBy } from '../../../base/collections.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import { throwOnError } from '../../../kafka-client/client-error.ts'
import type { Cluster } from '../../../kafka-client/cluster.ts'
import type { Link } from '../../../model/broker/link.ts'
import { CLUSTER_RESOURCE_NAME } from '../../../model/security/access-control.ts'
import type { Permission } from '../../../model/security/permissions.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import {
  ACL_WILDCARD,
  type AclBinding,
  aclEntryName,
  aclFieldName,
  aclIdOf,
  parseAclEntryName,
  parseAclFieldName,
  validateAcl,
} from '../../../security/acl/acl-binding.ts'
import {
  ACL_CODE_ANY,
  ACL_OPERATION_CODES,
  ACL_PATTERN_CODES,
  ACL_PERMISSION_CODES,
  ACL_RESOURCE_CODES,
} from '../../api/security/acl-codes.ts'
import { matchesAny } from '../../metadata/link-selection.ts'
import { auditAsOwner, type LinkContext, mirrorTopicsOf, ownerDenial } from './link-context.ts'
import { LinkError } from './link-problem.ts'

const ACLS_MAX = 50_000
const TEXT_LENGTH_MAX = 1_000
export const ALTER_CLUSTER: Permission = { operation: 'alter', type: 'cluster', name: CLUSTER_RESOURCE_NAME }

/** Reads the source's ACLs for topics and groups. An ACL that cannot be copied fails all, because it may deny. */
export async function readSourceAcls(source: Cluster): Promise<AclBinding[]> {
  const acls: AclBinding[] = []
  for (const type of ['topic', 'group'] as const) {
    const { errorCode, errorMessage, resources } = await source.sendToAny('DescribeAcls', {
      resourceTypeFilter: ACL_RESOURCE_CODES.codeOf(type),
      resourceNameFilter: null,
      patternTypeFilter: ACL_CODE_ANY,
      principalFilter: null,
      hostFilter: null,
      operation: ACL_CODE_ANY,
      permissionType: ACL_CODE_ANY,
    })
    // For a denial, Kafka's message is a dump of its request object.
    const isDenied = errorCode === ERROR_CODES.CLUSTER_AUTHORIZATION_FAILED
    throwOnError(errorCode, 'list ACLs', isDenied ? 'the user may not describe the cluster' : errorMessage)
    for (const { resourceType, resourceName: name, patternType, acls: entries } of resources)
      for (const { principal, host, ...codes } of ACL_RESOURCE_CODES.valueOf(resourceType) === type
        ? entries
        : []) {
        const pattern = ACL_PATTERN_CODES.valueOf(patternType)
        const operation = ACL_OPERATION_CODES.valueOf(codes.operation)
        const permission = ACL_PERMISSION_CODES.valueOf(codes.permissionType)
        const acl = pattern &&
          operation &&
          permission && { type, name, pattern, principal, host, operation, permission }
        if (
          acl === null ||
          validateAcl(acl) !== null ||
          Math.max(name.length, principal.length, host.length) > TEXT_LENGTH_MAX
        )
          throw new LinkError('conflict', `the source has an invalid ACL for ${type} ${name.slice(0, 100)}`)
        if (acls.push(acl) > ACLS_MAX) throw tooManyAcls()
      }
  }
  return acls
}

function tooManyAcls(): LinkError {
  return new LinkError('conflict', `a link can copy at most ${ACLS_MAX} ACLs`)
}

/**
 * Gives each mirror topic and selected group the ACLs that apply to it at the source, as literal ACLs. A copy is
 * stored with the link's name as its value, so that the link deletes only its own copies.
 * @throws LinkError if the ACLs were not or only partly copied
 */
export async function syncAcls(
  context: LinkContext,
  link: Link,
  acls: readonly AclBinding[],
  groupIds: readonly string[],
): Promise<void> {
  const { tables } = context.security
  const denial = ownerDenial(context, link, [ALTER_CLUSTER])
  if (denial !== null) throw new LinkError('conflict', denial)
  const slice = new TimeSlice(context.environment)
  const marker = `link ${link.name} ${link.sourceClusterId}`
  const topics = new Map(mirrorTopicsOf(context, link.name).map(({ name, mirror }) => [name, mirror.topic]))
  const groups = new Set([
    ...groupIds,
    ...acls.filter(({ type, pattern }) => type === 'group' && pattern === 'literal').map(({ name }) => name),
  ])
  const stale = new Map<string, AclBinding>()
  for (const [entryName, fields] of tables.entries('rules')) {
    if (slice.isExpired) await slice.next()
    for (const [field, value] of fields) {
      if (value !== marker) continue
      const acl = { ...parseAclEntryName(entryName)!, ...parseAclFieldName(field)! }
      // The ACLs of a promoted topic stay.
      if (acl.type === 'group' ? groups.add(acl.name) : topics.has(acl.name)) stale.set(aclIdOf(acl), acl)
    }
  }
  const matching = indexAcls(acls)
  const added = new Map<string, AclBinding>()
  let copyCount = 0
  const copy = async (type: 'topic' | 'group', name: string, sourceName: string) => {
    for (const original of matching(type, sourceName)) {
      if (++copyCount > ACLS_MAX) throw tooManyAcls()
      const acl: AclBinding = { ...original, pattern: 'literal', name }
      stale.delete(aclIdOf(acl))
      if (!tables.entries('rules').get(aclEntryName(acl))?.has(aclFieldName(acl)))
        added.set(aclIdOf(acl), acl)
      if (slice.isExpired) await slice.next()
    }
    if (slice.isExpired) await slice.next()
  }
  for (const [name, sourceName] of topics) await copy('topic', name, sourceName)
  // A literal ACL for the name * would apply to all groups.
  for (const name of groups)
    if (name !== ACL_WILDCARD && name !== '' && matchesAny(link.groups, name)) await copy('group', name, name)
  // In this order, a failure in between never allows more than the source does.
  await changeAcls(context, link, added.values(), 'deny', marker)
  await changeAcls(context, link, stale.values(), 'allow', null)
  await changeAcls(context, link, added.values(), 'allow', marker)
  await changeAcls(context, link, stale.values(), 'deny', null)
}

/** Returns a function that finds the ACLs that apply to a resource. */
function indexAcls(acls: readonly AclBinding[]) {
  const index = groupBy(acls, ({ type, pattern, name }) => `${type} ${pattern} ${name}`)
  const prefixLengths = [
    ...new Set(acls.filter(({ pattern }) => pattern === 'prefixed').map(({ name }) => name.length)),
  ]
  return (type: string, name: string): AclBinding[] => {
    const prefixes = prefixLengths
      .filter((length) => length <= name.length)
      .map((length) => `prefixed ${name.slice(0, length)}`)
    return [`literal ${name}`, `literal ${ACL_WILDCARD}`, ...prefixes].flatMap(
      (key) => index.get(`${type} ${key}`) ?? [],
    )
  }
}

async function changeAcls(
  context: LinkContext,
  link: Link,
  candidates: Iterable<AclBinding>,
  permission: AclBinding['permission'],
  value: string | null,
): Promise<void> {
  const acls = [...candidates].filter((acl) => acl.permission === permission)
  if (acls.length === 0) return
  if (!context.metadata.isActiveController) throw new LinkError('unavailable', 'the controller has changed')
  const entries = new Map<string, [string, string | null][]>()
  for (const acl of acls) getOrCreate(entries, aclEntryName(acl), () => []).push([aclFieldName(acl), value])
  const errors = await context.security.tables.change(
    Array.from(entries, ([name, fields]) => ({ table: 'rules', name, fields })),
  )
  const error = errors.find((message) => message !== null)
  if (errors.includes(null))
    auditAsOwner(context, link, value === null ? 'DeleteAcls' : 'CreateAcls', acls.map(aclIdOf))
  if (error !== undefined) throw new LinkError('conflict', error)
}
