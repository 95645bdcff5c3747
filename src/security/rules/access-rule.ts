import {
  CLUSTER_NAME,
  OPERATIONS,
  type Operation,
  RESOURCE_TYPES,
  type ResourceType,
} from '../../base/access.ts'

/** The operation of a rule: one, or all that there are. */
export type RuleOperation = Operation | 'all'
export type Permission = 'allow' | 'deny'
/** How the name of a pattern is meant: as it is, where `*` alone means all names, or as the beginning of names. */
export type PatternType = 'literal' | 'prefixed'

/** A set of resources that rules are about. */
interface ResourcePattern {
  readonly type: ResourceType
  readonly pattern: PatternType
  readonly name: string
}

/** A rule of who may do what (an ACL of Kafka's). */
export interface AccessRule extends ResourcePattern {
  /** `User:NAME`, `User:*` for everybody or `Role:NAME`. Anything else is kept and holds for nobody. */
  readonly principal: string
  /** The address of a client as text, or `*`. */
  readonly host: string
  readonly operation: RuleOperation
  readonly permission: Permission
}

/** The name that stands for all: of resources, users and hosts. */
export const ALL_NAMES = '*'

/** The verdict of a rule and the operation that it is about. */
type RuleTerms = Pick<AccessRule, 'permission' | 'operation'>
/** The rest of a rule. */
export type RuleSubject = Omit<AccessRule, keyof RuleTerms>

/**
 * The rules of one principal at one host for one pattern are one entry of the table `rules`, so that an entry stays small however many rules
 * a resource has. Its name is `TYPE|PATTERN|PRINCIPAL|HOST|NAME`, as in `topic|literal|User:alice|*|orders`, and its texts are called
 * `PERMISSION|OPERATION`, as in `allow|read`, and empty. In principals and hosts `%` and `|` are escaped; the name may hold anything.
 */
export function entryNameOf({ type, pattern, principal, host, name }: RuleSubject): string {
  return `${type}|${pattern}|${escaped(principal)}|${escaped(host)}|${name}`
}

export function textNameOf({ permission, operation }: RuleTerms): string {
  return `${permission}|${operation}`
}

/** The subject of an entry, or null where this version does not know its kind. */
export function subjectOf(entryName: string): RuleSubject | null {
  const typeEnd = entryName.indexOf('|')
  const patternEnd = entryName.indexOf('|', typeEnd + 1)
  const principalEnd = entryName.indexOf('|', patternEnd + 1)
  const hostEnd = entryName.indexOf('|', principalEnd + 1)
  // Behind the last bar the search begins anew.
  if (!(typeEnd < patternEnd && patternEnd < principalEnd && principalEnd < hostEnd)) return null
  const type = entryName.slice(0, typeEnd)
  const pattern = entryName.slice(typeEnd + 1, patternEnd)
  if (!isOneOf(RESOURCE_TYPES, type) || !isOneOf(PATTERN_TYPES, pattern)) return null
  return {
    type,
    pattern,
    principal: unescaped(entryName.slice(patternEnd + 1, principalEnd)),
    host: unescaped(entryName.slice(principalEnd + 1, hostEnd)),
    name: entryName.slice(hostEnd + 1),
  }
}

/** The terms that a text of an entry stands for, or null where this version does not know them. */
export function termsOf(textName: string): RuleTerms | null {
  const [permission = '', operation = ''] = textName.split('|')
  if (!isOneOf(PERMISSIONS, permission) || !isOneOf(RULE_OPERATIONS, operation)) return null
  return { permission, operation }
}

/** The whole of a rule as a text. */
export function idOf(rule: AccessRule): string {
  return `${entryNameOf(rule)}|${textNameOf(rule)}`
}

/** The rule that an id names; null: it names none. */
export function ruleOfId(id: string): AccessRule | null {
  const entryEnd = id.lastIndexOf('|', id.lastIndexOf('|') - 1)
  const subject = subjectOf(id.slice(0, Math.max(0, entryEnd)))
  const terms = termsOf(id.slice(entryEnd + 1))
  return subject === null || terms === null ? null : { ...subject, ...terms }
}

/** The reason why a rule would make no sense, or null: as with Kafka any host will do, and any principal that has a type. */
export function ruleFault({ type, name, principal }: AccessRule): string | null {
  if (name === '') return 'The resource name of an ACL must not be empty'
  if (type === 'cluster' && name !== CLUSTER_NAME)
    return `The name of the cluster resource must be ${CLUSTER_NAME}`
  return principal.includes(':') ? null : 'The principal must have the form TYPE:NAME, such as User:alice'
}

function escaped(text: string): string {
  return text.replace(/[%|]/g, encodeURIComponent)
}

function unescaped(text: string): string {
  return text.includes('%') ? text.replace(/%(?:25|7C)/g, decodeURIComponent) : text
}

export const PATTERN_TYPES: readonly PatternType[] = ['literal', 'prefixed']
export const PERMISSIONS: readonly Permission[] = ['allow', 'deny']
export const RULE_OPERATIONS: readonly RuleOperation[] = ['all', ...OPERATIONS]

function isOneOf<Value extends string>(values: readonly Value[], text: string): text is Value {
  return (values as readonly string[]).includes(text)
}
