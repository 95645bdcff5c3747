import {
  CURSOR_SCHEMA,
  enumOf,
  exactObject,
  NEXT_PAGE_SCHEMA,
  object,
  pageLimit,
  string,
} from '../../endpoint/json-schemas.ts'
import { RESOURCE_TYPES } from '../../extensions/service-topics-and-configs.ts'
import { ACL_OPERATION_NAMES, ACL_PERMISSION_TYPES, PATTERN_TYPES } from './acl-binding.ts'

/** The maximum number of ACLs that one HTTP request can add or delete. */
export const ACLS_PER_REQUEST_MAX = 10_000
/** The maximum number of characters in a resource, principal, host or role name. */
const NAME_LENGTH_MAX = 1_000

const nameSchema = (description: string) => string(description, { maxLength: NAME_LENGTH_MAX })

export const ACL_PROPERTIES = {
  type: enumOf(RESOURCE_TYPES, 'The resource type of the ACL.'),
  pattern: enumOf(PATTERN_TYPES, 'Whether `name` is an exact name (`literal`) or a prefix (`prefixed`).'),
  name: nameSchema(
    'The resource name, or a name prefix if `pattern` is `prefixed`. The literal name `*` matches every resource of the type.',
  ),
  principal: nameSchema('The principal: `User:NAME`, `Role:NAME`, or `User:*` for all users.'),
  host: nameSchema('The client IP address that the ACL applies to, or `*` for any address.'),
  operation: enumOf(ACL_OPERATION_NAMES, 'The operation that the ACL covers, or `all` for every operation.'),
  permission: enumOf(
    ACL_PERMISSION_TYPES,
    'Whether the ACL allows or denies the operation. Deny overrides allow.',
  ),
} as const

export const ACL = object('AccessRule', {
  description: 'An ACL: allows or denies one operation on matching resources for a principal.',
  properties: ACL_PROPERTIES,
})
const NEW_ACL = exactObject('NewAccessRule', {
  description: 'An ACL to add.',
  properties: {
    ...ACL_PROPERTIES,
    pattern: { ...ACL_PROPERTIES.pattern, default: 'literal' },
    host: { ...ACL_PROPERTIES.host, default: '*' },
    permission: { ...ACL_PROPERTIES.permission, default: 'allow' },
  },
  required: ['type', 'name', 'principal', 'operation'],
})

/** The schemas of the query parameters that filter ACLs. */
export const ACL_FILTER_QUERY = {
  ...ACL_PROPERTIES,
  pattern: enumOf(
    [...PATTERN_TYPES, 'any', 'match'],
    'How the `name` filter is compared with ACL resource names. `match` selects every ACL that applies to the named resource, including prefix and wildcard ACLs. The other values select ACLs with exactly this name.',
    { default: 'any' },
  ),
} as const
export const ACL_PAGE_QUERY = {
  ...ACL_FILTER_QUERY,
  cursor: CURSOR_SCHEMA,
  limit: pageLimit('The maximum number of ACLs per page.'),
}

export const ACLS_TO_ADD = exactObject('NewAccessRules', {
  description: 'The ACLs to add.',
  properties: { rules: { type: 'array', items: NEW_ACL, minItems: 1, maxItems: ACLS_PER_REQUEST_MAX } },
})
export const ACL_LIST = object('AccessRules', {
  description: 'A list of ACLs.',
  properties: { rules: { type: 'array', items: ACL } },
})
export const ACL_PAGE = object('AccessRulePage', {
  description: 'One page of matching ACLs.',
  properties: { rules: { type: 'array', items: ACL }, next: NEXT_PAGE_SCHEMA },
})

export const ROLE_NAME = { ...nameSchema('The role name.'), minLength: 1 } as const
export const USER_NAME = {
  ...nameSchema('The user name, without the `User:` prefix.'),
  minLength: 1,
} as const
export const ROLE = object('RoleName', {
  description: 'The name of a role.',
  properties: { name: ROLE_NAME },
})
export const ROLE_MEMBER = object('RoleMember', {
  description: 'A role and one of its members.',
  properties: { role: ROLE_NAME, user: USER_NAME },
})
export const ROLE_PAGE = object('RolePage', {
  description: 'One page of roles with their members.',
  properties: {
    roles: {
      type: 'array',
      items: object('Role', {
        description: 'A role and its members.',
        properties: { name: ROLE_NAME, members: { type: 'array', items: USER_NAME } },
      }),
    },
    next: NEXT_PAGE_SCHEMA,
  },
})
