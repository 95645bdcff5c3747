import type { JsonSchema } from '../../extensions/api/http-route.ts'
import {
  CURSOR_SCHEMA,
  exactObject,
  NEXT_PAGE_SCHEMA,
  object,
  pageLimit,
} from '../../extensions/api/json-schemas.ts'
import { RESOURCE_TYPES } from '../../extensions/declarations.ts'
import { OPERATIONS } from '../model/access-control.ts'
import { ACL_PERMISSION_TYPES, PATTERN_TYPES } from './acl-binding.ts'

/** The maximum number of ACLs that one HTTP request can add or delete. */
export const ACLS_PER_REQUEST_MAX = 10_000
/** The maximum number of characters in a resource, principal, host or role name. */
const NAME_LENGTH_MAX = 1_000

const nameSchema = (description: string): JsonSchema => ({
  type: 'string',
  maxLength: NAME_LENGTH_MAX,
  description,
})

const TYPE: JsonSchema = {
  type: 'string',
  enum: RESOURCE_TYPES,
  description: 'The resource type of the ACL.',
}
const NAME = nameSchema(
  'The resource name, or a name prefix if `pattern` is `prefixed`. The literal name `*` matches every resource of the type.',
)
const PRINCIPAL = nameSchema('The principal: `User:NAME`, `Role:NAME`, or `User:*` for all users.')
const HOST = nameSchema('The client IP address that the ACL applies to, or `*` for any address.')
const OPERATION: JsonSchema = {
  type: 'string',
  enum: ['all', ...OPERATIONS],
  description: 'The operation that the ACL covers, or `all` for every operation.',
}
const PERMISSION: JsonSchema = {
  type: 'string',
  enum: ACL_PERMISSION_TYPES,
  description: 'Whether the ACL allows or denies the operation. Deny overrides allow.',
}

export const ACL_PROPERTIES = {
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

const ACL: JsonSchema = {
  ...object(ACL_PROPERTIES),
  title: 'AccessRule',
  description: 'An ACL: allows or denies one operation on matching resources for a principal.',
}
const NEW_ACL: JsonSchema = {
  ...exactObject(
    {
      ...ACL_PROPERTIES,
      pattern: { ...ACL_PROPERTIES.pattern, default: 'literal' },
      host: { ...HOST, default: '*' },
      permission: { ...PERMISSION, default: 'allow' },
    },
    ['type', 'name', 'principal', 'operation'],
  ),
  title: 'NewAccessRule',
  description: 'An ACL to add.',
}

/** The schemas of the query parameters that filter ACLs. */
export const ACL_FILTER_QUERY = {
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
export const ACL_PAGE_QUERY = {
  ...ACL_FILTER_QUERY,
  cursor: CURSOR_SCHEMA,
  limit: pageLimit('The maximum number of ACLs per page.'),
}

export const ACLS_TO_ADD: JsonSchema = {
  ...exactObject({ rules: { type: 'array', items: NEW_ACL, minItems: 1, maxItems: ACLS_PER_REQUEST_MAX } }),
  title: 'NewAccessRules',
  description: 'The ACLs to add.',
}
export const ACL_LIST: JsonSchema = {
  ...object({ rules: { type: 'array', items: ACL } }),
  title: 'AccessRules',
  description: 'A list of ACLs.',
}
export const ACL_PAGE: JsonSchema = {
  ...object({ rules: { type: 'array', items: ACL }, next: NEXT_PAGE_SCHEMA }),
  title: 'AccessRulePage',
  description: 'One page of matching ACLs.',
}

export const ROLE_NAME: JsonSchema = { ...nameSchema('The role name.'), minLength: 1 }
export const USER_NAME: JsonSchema = {
  ...nameSchema('The user name, without the `User:` prefix.'),
  minLength: 1,
}
export const ROLE: JsonSchema = {
  ...object({ name: ROLE_NAME }),
  title: 'RoleName',
  description: 'The name of a role.',
}
export const ROLE_MEMBER: JsonSchema = {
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
    next: NEXT_PAGE_SCHEMA,
  }),
  title: 'RolePage',
  description: 'One page of roles with their members.',
}
