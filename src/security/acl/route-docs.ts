const EXAMPLE_NEW_ACL = { type: 'topic', name: 'orders', principal: 'User:alice', operation: 'read' }
const EXAMPLE_ACL = { ...EXAMPLE_NEW_ACL, pattern: 'literal', host: '*', permission: 'allow' }
const EXAMPLE_MEMBER = { role: 'reader', user: 'alice' }

/** The OpenAPI text and examples of the ACL and role routes. */
export const ACL_ROUTE_DOCS = {
  listAccessRules: {
    summary: 'List ACLs',
    description:
      'Returns the ACLs that match all given filters, one page at a time. Unlike the Kafka API, this includes ACLs for rate limits, counters, schedules, webhooks and locks.',
    example: {
      parameters: { principal: EXAMPLE_ACL.principal },
      response: { rules: [EXAMPLE_ACL], next: null },
    },
  },
  addAccessRules: {
    summary: 'Add ACLs',
    description:
      'Adds up to 10,000 ACLs. They take effect immediately, including on open connections. Adding an existing ACL has no effect.',
    responses: { 200: 'The ACLs were added.' },
    example: { request: { rules: [EXAMPLE_NEW_ACL] }, response: { rules: [EXAMPLE_ACL] } },
  },
  deleteAccessRules: {
    summary: 'Delete ACLs',
    description:
      'Deletes the ACLs that match all given filters. At least one filter other than `pattern` is required, and at most 10,000 ACLs can match.',
    responses: { 200: 'The deleted ACLs. The list is empty if none matched.' },
    example: {
      parameters: { principal: EXAMPLE_ACL.principal, type: 'topic' },
      response: { rules: [EXAMPLE_ACL] },
    },
  },
  listRoles: {
    summary: 'List roles',
    description: 'Returns roles and their members, one page at a time.',
    example: { response: { roles: [{ name: 'reader', members: ['alice', 'bob'] }], next: null } },
  },
  createRole: {
    summary: 'Create a role',
    description:
      'Creates a role if it does not exist. To give the role permissions, add ACLs for the principal `Role:NAME`.',
    responses: { 200: 'The role was created or already existed.' },
    example: { parameters: { role: 'reader' }, response: { name: 'reader' } },
  },
  deleteRole: {
    summary: 'Delete a role',
    description: 'Deletes a role and its ACLs, and removes the role from all members.',
    responses: { 200: 'The role was deleted.' },
    example: { parameters: { role: 'reader' }, response: { name: 'reader' } },
  },
  grantRole: {
    summary: 'Grant a role to a user',
    description: "Adds a user to an existing role. The role's ACLs apply to the user immediately.",
    responses: { 200: 'The user is now a member of the role.' },
    example: { parameters: EXAMPLE_MEMBER, response: EXAMPLE_MEMBER },
  },
  revokeRole: {
    summary: 'Revoke a role from a user',
    description: "Removes a user from a role. The role's ACLs stop applying to the user immediately.",
    responses: { 200: 'The user is no longer a member of the role.' },
    example: { parameters: EXAMPLE_MEMBER, response: EXAMPLE_MEMBER },
  },
} as const
