import { OPERATIONS, RESOURCE_TYPES } from '../../base/access.ts'
import type { JsonSchema } from '../../base/http-route.ts'
import { CURSOR, exactObject, NEXT_PAGE, object, pageLimit } from '../../base/json-shapes.ts'
import { PATTERN_TYPES, PERMISSIONS } from './access-rule.ts'

/** The most rules that one request makes or deletes. */
export const RULES_MAX = 10_000
/** The most characters of a name in a request. */
const NAME_MAX = 1_000

const text = (description: string): JsonSchema => ({ type: 'string', maxLength: NAME_MAX, description })

const TYPE: JsonSchema = {
  type: 'string',
  enum: RESOURCE_TYPES,
  description: 'The resource type of the ACL.',
}
const NAME = text(
  'The resource name, or a name prefix if `pattern` is `prefixed`. The literal name `*` matches every resource of the type.',
)
const PRINCIPAL = text('The principal: `User:NAME`, `Role:NAME`, or `User:*` for all users.')
const HOST = text('The client IP address that the ACL applies to, or `*` for any address.')
const OPERATION: JsonSchema = {
  type: 'string',
  enum: ['all', ...OPERATIONS],
  description: 'The operation that the ACL covers, or `all` for every operation.',
}
const PERMISSION: JsonSchema = {
  type: 'string',
  enum: PERMISSIONS,
  description: 'Whether the ACL allows or denies the operation. Deny overrides allow.',
}

export const MEMBERS = {
  type: TYPE,
  pattern: {
    type: 'string',
    enum: PATTERN_TYPES,
    description: 'Whether `name` is an exact name (`literal`) or a prefix (`prefixed`).',
  },
  name: NAME,
  principal: PRINCIPAL,
  host: HOST,
  operation: OPERATION,
  permission: PERMISSION,
} as const

const RULE: JsonSchema = {
  ...object(MEMBERS),
  title: 'AccessRule',
  description: 'An ACL: allows or denies one operation on matching resources for a principal.',
}
const WANTED_RULE: JsonSchema = {
  ...exactObject(
    {
      ...MEMBERS,
      pattern: { ...MEMBERS.pattern, default: 'literal' },
      host: { ...HOST, default: '*' },
      permission: { ...PERMISSION, default: 'allow' },
    },
    ['type', 'name', 'principal', 'operation'],
  ),
  title: 'NewAccessRule',
  description: 'An ACL to add.',
}

/** The query that says which rules are meant. */
export const RULE_QUERY = {
  type: TYPE,
  pattern: {
    type: 'string',
    enum: [...PATTERN_TYPES, 'any', 'match'],
    default: 'any',
    description:
      'How the `name` filter is compared with ACL resource names. `match` selects every ACL that applies to the named resource, including prefix and wildcard ACLs. The other values select ACLs with exactly this name.',
  },
  name: NAME,
  principal: PRINCIPAL,
  host: HOST,
  operation: OPERATION,
  permission: PERMISSION,
} as const
export const RULE_PAGE_QUERY = {
  ...RULE_QUERY,
  cursor: CURSOR,
  limit: pageLimit('The maximum number of ACLs per page.'),
}

export const RULES_TO_ADD: JsonSchema = {
  ...exactObject({ rules: { type: 'array', items: WANTED_RULE, minItems: 1, maxItems: RULES_MAX } }),
  title: 'NewAccessRules',
  description: 'The ACLs to add.',
}
export const RULES: JsonSchema = {
  ...object({ rules: { type: 'array', items: RULE } }),
  title: 'AccessRules',
  description: 'A list of ACLs.',
}
export const RULE_PAGE: JsonSchema = {
  ...object({ rules: { type: 'array', items: RULE }, next: NEXT_PAGE }),
  title: 'AccessRulePage',
  description: 'One page of matching ACLs.',
}

export const ROLE_NAME: JsonSchema = { ...text('The role name.'), minLength: 1 }
export const USER_NAME: JsonSchema = { ...text('The user name, without the `User:` prefix.'), minLength: 1 }
export const ROLE: JsonSchema = {
  ...object({ name: ROLE_NAME }),
  title: 'RoleName',
  description: 'The name of a role.',
}
export const MEMBER: JsonSchema = {
  ...object({ role: ROLE_NAME, user: USER_NAME }),
  title: 'RoleMember',
  description: 'A role and one of its members.',
}
export const ROLE_PAGE: JsonSchema = {
  ...object({
    roles: {
      type: 'array',
      items: {
        ...object({ name: ROLE_NAME, members: { type: 'array', items: USER_NAME } }),
        title: 'Role',
        description: 'A role and its members.',
      },
    },
    next: NEXT_PAGE,
  }),
  title: 'RolePage',
  description: 'One page of roles with their members.',
}
