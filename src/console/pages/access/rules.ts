import type { AccessCheck, AccessRule, ApiKeyPermission } from '../../../../sdk/javascript/src/client.ts'
import { cliCommand } from '../../lib/cli-command.ts'

type ResourceType = AccessRule['type']
export type Operation = AccessRule['operation']
type Pattern = Pick<ApiKeyPermission, 'type' | 'pattern' | 'name'>

/** A resource as the user enters it. As in the CLI, a final `*` makes the name a prefix. */
export interface Resource {
  readonly type: ResourceType
  readonly name: string
}

/** A set of ACL permissions: each of `operations` on each of `resources`. One CLI command can express it. */
export interface Grant {
  readonly resources: readonly Resource[]
  readonly operations: readonly Operation[]
}

export const VIEW_ACCESS = ['describe', 'cluster'] as const
export const MANAGE_ACCESS = ['alter', 'cluster'] as const

const COMMON = ['read', 'write', 'describe', 'alter', 'delete'] as const
const CONFIGS = ['describe-configs', 'alter-configs'] as const

/** The operations that have an effect on each resource type. */
export const OPERATIONS: Readonly<Record<ResourceType, readonly AccessCheck['operation'][]>> = {
  topic: [...COMMON, 'create', ...CONFIGS],
  group: ['read', 'describe', 'delete', ...CONFIGS],
  cluster: ['describe', 'alter', 'create', ...CONFIGS, 'cluster-action', 'idempotent-write'],
  'transactional-id': ['write', 'describe', 'two-phase-commit'],
  limit: COMMON,
  counter: COMMON,
  schedule: ['write', 'describe', 'alter', 'delete'],
  queue: COMMON,
  webhook: COMMON,
  tenant: ['read', 'describe', 'alter'],
  lock: ['write', 'describe'],
  key: ['read', 'write'],
  channel: ['read', 'write'],
  'delegation-token': ['describe'],
  user: ['create-tokens', 'describe-tokens'],
}
export const RESOURCE_TYPES = Object.keys(OPERATIONS) as ResourceType[]

/** Returns the name of a resource as ACLs store it. Kafka names a user resource by its principal. */
export function storedName({ type, name }: Resource): string {
  if (type === 'cluster') return 'kafka-cluster'
  return type === 'user' && name !== '*' ? toPrincipal(name) : name
}

/** Adds `User:` to a name without a principal type, as the CLI does. */
export function toPrincipal(text: string): string {
  return text.includes(':') ? text : `User:${text}`
}

/** Returns one permission for each combination of operation and resource. */
export function expandGrant({ resources, operations }: Grant): Required<ApiKeyPermission>[] {
  if (operations.length === 0) throw new Error('Select at least one operation.')
  return resources.flatMap((resource) => {
    const name = storedName(resource)
    const isPrefix = name.length > 1 && name.endsWith('*')
    return operations.map((operation) => ({
      type: resource.type,
      pattern: isPrefix ? 'prefixed' : 'literal',
      name: isPrefix ? name.slice(0, -1) : name,
      operation,
    }))
  })
}

/** Returns the CLI options for a grant, such as `--allow read --topic orders`. Throws if it is incomplete. */
export function grantOptions({ resources, operations }: Grant, permission = 'allow') {
  if (operations.length === 0 || !resources.every(storedName)) throw new Error('The grant is incomplete.')
  const namesOf = (type: string) => resources.filter((each) => each.type === type).map(({ name }) => name)
  return {
    [permission]: operations.join(),
    ...Object.fromEntries(resources.map(({ type }) => [type, type === 'cluster' || namesOf(type)])),
  }
}

/** Returns the command that removes exactly this ACL. */
export function removeCommand(rule: AccessRule): string {
  const { type, pattern, name, principal, operation, permission, host } = rule
  const grant = {
    resources: [{ type, name: pattern === 'prefixed' ? `${name}*` : name }],
    operations: [operation],
  }
  return expandGrant(grant)[0]!.name === name
    ? cliCommand('acl remove', [principal], { ...grantOptions(grant, permission), host })
    : '# The CLI would read this resource name differently. Use DELETE /v1/access/rules.'
}

/** Describes the resources that a pattern matches, such as "any topic that starts with orders". */
export function describePattern({ type, pattern, name }: Pattern): string {
  if (type === 'cluster') return 'the cluster'
  if (pattern === 'prefixed') return `any ${type} that starts with ${name}`
  return name === '*' ? `any ${type}` : `${type} ${name}`
}

/** Describes an ACL in one line, which also identifies it. */
export function describeRule(rule: AccessRule): string {
  const { permission, principal, operation, host } = rule
  return `${permission} ${principal} ${operation} on ${describePattern(rule)}${host === '*' ? '' : ` from ${host}`}`
}
