import type { Environment } from '../../../base/environment.ts'
import { Turn } from '../../../base/turn.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import type {
  DeleteAclsRequestFilter,
  DeleteAclsResponseFilterResult,
  DescribeAclsResponseResource,
} from '../../../protocol/generated/index.ts'
import type { AccessRule } from '../../../security/rules/access-rule.ts'
import type { RuleBook } from '../../../security/rules/rule-book.ts'
import type { HandlersFor } from '../../net/handler.ts'
import { mapInTurns } from '../in-turns.ts'
import { ACL_OPERATIONS, ACL_PERMISSIONS, PATTERNS, RESOURCES } from './acl-codes.ts'
import { type AclOutcome, filterOf, invalid, ruleOf } from './acl-requests.ts'

/** The APIs of access rules. */
export type AclApi = 'DescribeAcls' | 'CreateAcls' | 'DeleteAcls'

export interface AclPorts {
  /** The rules by which this broker goes; null: it goes by none. */
  readonly rules: RuleBook | null
  readonly environment: Environment
}

/** The most rules that one request makes or takes away. */
const CHANGES_MAX = 10_000

const FINE: AclOutcome = { errorCode: ERROR_CODES.NONE, errorMessage: '' }
/** In DeleteAcls, unlike the other two APIs, Kafka reports success with a null message. */
const DELETED: AclOutcome = { errorCode: ERROR_CODES.NONE, errorMessage: null }
const DISABLED: AclOutcome = {
  errorCode: ERROR_CODES.SECURITY_DISABLED,
  errorMessage: 'No authorizer is configured on this broker',
}

/**
 * The handlers of access rules (ACLs). They neither show nor take rules for resources that Kafka does not know. Without an authorizer
 * nothing is listed, kept or dropped, and tools go on.
 */
export function aclHandlers({ rules, environment }: AclPorts): HandlersFor<AclApi> {
  if (rules === null) return DISABLED_HANDLERS
  return {
    DescribeAcls: async (request) => {
      const filter = filterOf(request)
      if ('errorCode' in filter) return { throttleTimeMs: 0, ...filter, resources: [] }
      const found = (await rules.find(filter, Number.POSITIVE_INFINITY)) ?? []
      return { throttleTimeMs: 0, ...FINE, resources: await resourcesOf(found, new Turn(environment)) }
    },
    CreateAcls: async ({ creations }) => {
      const wanted = await mapInTurns(new Turn(environment), creations, ruleOf)
      return { throttleTimeMs: 0, results: await create(rules, wanted) }
    },
    DeleteAcls: async ({ filters }) => {
      const filterResults = await remove(rules, filters, new Turn(environment))
      return { throttleTimeMs: 0, filterResults }
    },
  }
}

const DISABLED_HANDLERS: HandlersFor<AclApi> = {
  DescribeAcls: () => ({ throttleTimeMs: 0, ...DISABLED, resources: [] }),
  CreateAcls: ({ creations }) => ({ throttleTimeMs: 0, results: creations.map(() => DISABLED) }),
  DeleteAcls: ({ filters }) => ({
    throttleTimeMs: 0,
    filterResults: filters.map(() => ({ ...DISABLED, matchingAcls: [] })),
  }),
}

/** Makes the rules that are not there yet. */
async function create(rules: RuleBook, wanted: readonly (AccessRule | AclOutcome)[]): Promise<AclOutcome[]> {
  const missing = wanted.filter((one) => !('errorCode' in one || rules.has(one))) as AccessRule[]
  if (missing.length > CHANGES_MAX) {
    const errorMessage = `A request can create at most ${CHANGES_MAX} ACLs`
    return wanted.map(() => ({ errorCode: ERROR_CODES.POLICY_VIOLATION, errorMessage }))
  }
  const refusals = await rules.change(missing, true)
  const outcomes = new Map(missing.map((rule, index) => [rule, failureOf(refusals[index]) ?? FINE]))
  return wanted.map((one) => ('errorCode' in one ? one : (outcomes.get(one) ?? FINE)))
}

/** Takes away the rules that each filter means. A filter that means too many takes none. */
async function remove(
  rules: RuleBook,
  filters: readonly DeleteAclsRequestFilter[],
  turn: Turn,
): Promise<DeleteAclsResponseFilterResult[]> {
  let room = CHANGES_MAX
  const found: (readonly AccessRule[] | AclOutcome)[] = []
  for (const one of filters) {
    const filter = filterOf(one)
    const meant = 'errorCode' in filter ? filter : await rules.find(filter, room)
    found.push(meant ?? invalid(`A request can delete at most ${CHANGES_MAX} ACLs`))
    if (meant !== null && !('errorCode' in meant)) room -= meant.length
    if (turn.isOver) await turn.next()
  }
  const refusals = await rules.change(
    found.flatMap((one) => ('errorCode' in one ? [] : one)),
    false,
  )
  let index = 0
  return mapInTurns(turn, found, (one) => {
    if ('errorCode' in one) return { ...one, matchingAcls: [] }
    const matchingAcls = one.map((rule) => ({
      ...(failureOf(refusals[index++]) ?? DELETED),
      ...patternOf(rule),
      ...entryOf(rule),
    }))
    return { ...DELETED, matchingAcls }
  })
}

/** The retriable error for a change that was rejected with this message, or null if the change succeeded. */
function failureOf(refusal: string | null | undefined): AclOutcome | null {
  return refusal ? { errorCode: ERROR_CODES.REQUEST_TIMED_OUT, errorMessage: refusal } : null
}

/** The rules by their patterns. */
async function resourcesOf(
  rules: readonly AccessRule[],
  turn: Turn,
): Promise<DescribeAclsResponseResource[]> {
  const resources = new Map<string, DescribeAclsResponseResource>()
  await mapInTurns(turn, rules, (rule) => {
    const key = `${rule.type}|${rule.pattern}|${rule.name}`
    const resource = resources.get(key) ?? { ...patternOf(rule), acls: [] }
    resources.set(key, resource)
    resource.acls.push(entryOf(rule))
  })
  return [...resources.values()]
}

function patternOf({ type, pattern, name }: AccessRule) {
  return {
    resourceType: RESOURCES.codeOf(type),
    resourceName: name,
    patternType: PATTERNS.codeOf(pattern),
  }
}

function entryOf({ principal, host, operation, permission }: AccessRule) {
  return {
    principal,
    host,
    operation: ACL_OPERATIONS.codeOf(operation),
    permissionType: ACL_PERMISSIONS.codeOf(permission),
  }
}
