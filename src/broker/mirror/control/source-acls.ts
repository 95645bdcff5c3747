import { parseIpAddress } from '../../../base/ip-network.ts'
import { throwOnError } from '../../../kafka-client/client-error.ts'
import type { Cluster } from '../../../kafka-client/cluster.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import type { DescribeAclsResponseResource } from '../../../protocol/generated/index.ts'
import { ACL_WILDCARD, type AclBinding } from '../../../security/acl/acl-binding.ts'
import {
  ACL_CODE_ANY,
  ACL_OPERATION_CODES,
  ACL_PATTERN_CODES,
  ACL_PERMISSION_CODES,
  ACL_RESOURCE_CODES,
} from '../../api/security/acl-codes.ts'
import { requestFromMillrace } from './link-api.ts'
import { LinkError } from './link-problem.ts'

/** The maximum number of ACLs that a link reads, and that it stores. The same limit applies to roles and their members. */
export const ACLS_MAX = 50_000
/** The maximum length of a principal or host, as in the HTTP API. */
export const TEXT_LENGTH_MAX = 1_000
/** An IPv6 address as Java formats it. Kafka compares hosts as text, so no other form matches there. */
const JAVA_IPV6 = /^(?:(?:0|[1-9a-f][0-9a-f]{0,3})(?::(?!$)|$)){8}$/

/** An ACL of the source. */
export interface SourceAcl extends AclBinding {
  /**
   * Why a copy would not mean the same here, or null. An unknown field then has the value that restricts the most: the
   * ACL denies, covers all operations, or applies to all names.
   */
  readonly flaw: string | null
}

/** Everything that determines the access to the topics and groups of a source, except for its super users. */
export interface SourceAccess {
  readonly acls: readonly SourceAcl[]
  /** Whether a resource without ACLs is open to all users. Null if unknown, because Kafka does not reveal it. */
  readonly isAllowedIfNoAcl: boolean | null
  /** Returns the members of a role, or null if the source did not list them. */
  membersOf(role: string): readonly string[] | null
}

/** Returns the source's ACLs for topics and groups, as it sends them. @throws ClientError */
export async function describeSourceAcls(source: Cluster): Promise<DescribeAclsResponseResource[]> {
  const found: DescribeAclsResponseResource[][] = []
  for (const type of ['topic', 'group'] as const) {
    const resourceTypeFilter = ACL_RESOURCE_CODES.codeOf(type)
    const { errorCode, errorMessage, resources } = await source.sendToAny('DescribeAcls', {
      resourceTypeFilter,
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
    found.push(resources.filter(({ resourceType }) => resourceType === resourceTypeFilter))
  }
  return found.flat()
}

/** Reads the ACLs and roles of a source. @throws ClientError, LinkError */
export async function readSourceAccess(source: Cluster): Promise<SourceAccess> {
  const resources = await describeSourceAcls(source)
  const roles = await requestFromMillrace(source, 'DescribeLinkRoles', { elementsMax: ACLS_MAX })
  const acls: SourceAcl[] = []
  for (const resource of resources)
    for (const entry of resource.acls)
      if (acls.push(parseSourceAcl(resource, entry, roles === null ? 'kafka' : 'millrace')) > ACLS_MAX)
        throw new LinkError('conflict', `a link can copy at most ${ACLS_MAX} ACLs`)
  const members = new Map(roles?.roles.map(({ name, members }) => [name, members]))
  return {
    acls,
    isAllowedIfNoAcl: roles?.isAllowedIfNoAcl ?? null,
    membersOf: (role) => members.get(role) ?? (roles?.isComplete ? [] : null),
  }
}

/** Interprets one entry of a DescribeAcls response for topics or groups. */
export function parseSourceAcl(
  { resourceType, resourceName, patternType }: Omit<DescribeAclsResponseResource, 'acls'>,
  entry: DescribeAclsResponseResource['acls'][number],
  product: 'kafka' | 'millrace',
): SourceAcl {
  const pattern = ACL_PATTERN_CODES.valueOf(patternType)
  const operation = ACL_OPERATION_CODES.valueOf(entry.operation)
  const permission = ACL_PERMISSION_CODES.valueOf(entry.permissionType)
  const { principal } = entry
  const isLong = Math.max(principal.length, entry.host.length) > TEXT_LENGTH_MAX
  const host = product === 'kafka' && !isLong ? hostOfKafka(entry.host) : entry.host
  const flaws = [
    [
      pattern === null || operation === null || permission === null,
      'it has a code that Millrace does not know',
    ],
    [isLong, `it has a field of more than ${TEXT_LENGTH_MAX} characters`],
    // A plugin of the source decides who has such a principal. `Role:NAME` must not reach a role of this cluster.
    [
      product === 'kafka' && !principal.startsWith('User:'),
      'only the source knows the users of its principal',
    ],
    [host === null, 'its host is not one IP address'],
  ] as const
  return {
    type: ACL_RESOURCE_CODES.valueOf(resourceType)!,
    pattern: pattern ?? 'prefixed',
    // No topic or group has a longer name, so the truncated one matches none either.
    name: pattern === null ? '' : resourceName.slice(0, TEXT_LENGTH_MAX + 1),
    principal: principal.slice(0, TEXT_LENGTH_MAX + 1),
    host: (host ?? entry.host).slice(0, TEXT_LENGTH_MAX + 1),
    operation: operation ?? 'all',
    permission: permission ?? 'deny',
    flaw: flaws.find(([applies]) => applies)?.[1] ?? null,
  }
}

/** Returns the host that matches the same clients here, or null for a host name, a CIDR block or an unusual form. */
function hostOfKafka(host: string): string | null {
  if (JAVA_IPV6.test(host) && parseIpAddress(host)?.length === 16)
    return new URL(`http://[${host}]`).hostname.slice(1, -1)
  return host === ACL_WILDCARD || (!host.includes(':') && parseIpAddress(host) !== null) ? host : null
}
