import { defineRoute } from '../../endpoint/define-route.ts'
import { createProblemResponse, failWith, PERMISSION_DENIED } from '../../endpoint/http-problem.ts'
import { type HttpRequest, jsonResponse } from '../../endpoint/http-route.ts'
import { arrayOf, boolean, exactObject, object, string } from '../../endpoint/json-schemas.ts'
import { describeQuotas } from '../../kafka-client/admin/quota-admin.ts'
import {
  deletePasswords,
  describeUserMechanisms,
  findUserMechanisms,
  setPassword,
} from '../../kafka-client/admin/user-admin.ts'
import { ANONYMOUS, CLUSTER_RESOURCE_NAME } from '../../model/security/access-control.ts'
import { SCRAM_MECHANISMS } from '../../protocol/scram/keys.ts'
import { gatewayProblemResponse } from '../http/problem.ts'
import type { AdminBackend } from './admin-backend.ts'
import type { AdminContext } from './admin-route.ts'
import { onCluster } from './cluster/schemas.ts'
import { PAGE_FIELDS, searchQuery, selectNames } from './name-page.ts'

/** The names that a user cannot have, because they have another meaning in a URL or in an ACL. */
const RESERVED_NAMES = ['.', '..', '*', ANONYMOUS.name]

const NAME = string('The user name, without the `User:` prefix.', { minLength: 1, maxLength: 1_000 })
const PASSWORD = string('The password. Brokers store only salted hashes.', { minLength: 1, maxLength: 4_096 })
const USER = object('User', {
  description: 'A user, without any secrets.',
  properties: {
    name: NAME,
    mechanisms: arrayOf({ type: 'string' }, 'The SCRAM mechanisms for which the user has a password.'),
    roles: arrayOf({ type: 'string' }, 'The roles of the user.'),
  },
})

const ALICE = { name: 'alice', mechanisms: SCRAM_MECHANISMS, roles: ['reader'] }
const NEW_PASSWORD = { password: 'a-long-random-password' }
const NOT_FOUND = { 404: 'The user has no password.' }

const listUsers = defineRoute('GET', '/v1/users', {
  summary: 'List users',
  description: 'Returns the users that have a password in the cluster.',
  example: { response: { users: [ALICE], total: 1, next: null } },
  ...onCluster('describe'),
  query: searchQuery('users'),
  responseSchemas: {
    200: object('UserPage', {
      description: 'One page of users.',
      properties: { users: arrayOf(USER, 'The users, sorted by name.'), ...PAGE_FIELDS },
    }),
  },
  async handle({ query }, { backend }: AdminContext) {
    // The Kafka request has no paging.
    const { names, total, next } = await selectNames(backend.environment, backend.users, query)
    const users = names.map((name) => userJson(backend, name, backend.users.get(name)?.keys() ?? []))
    return jsonResponse(200, { users, total, next })
  },
})

const getUser = defineRoute('GET', '/v1/users/:user', {
  summary: 'Get a user',
  description:
    'Succeeds for any name, because a user with a JWT or a client certificate needs no account. `mechanisms` is then empty.',
  example: { parameters: { user: 'alice' }, response: ALICE },
  ...onCluster('describe'),
  parameters: { user: NAME },
  responseSchemas: { 200: USER },
  handle: async ({ parameters: { user } }, { cluster, backend }: AdminContext) =>
    jsonResponse(200, userJson(backend, user, await findUserMechanisms(cluster, user))),
})

const createUser = defineRoute('POST', '/v1/users', {
  summary: 'Create a user',
  description:
    'The user can authenticate with SCRAM-SHA-256, SCRAM-SHA-512, PLAIN or HTTP Basic. An API key cannot create users.',
  responses: { 409: 'The user already exists.' },
  example: { request: { name: 'alice', ...NEW_PASSWORD }, response: ALICE },
  ...onCluster('alter'),
  body: exactObject('NewUser', {
    description: 'A user to create.',
    properties: { name: NAME, password: PASSWORD },
  }),
  responseSchemas: { 201: USER },
  async handle(request, { cluster, backend }: AdminContext) {
    const { name, password } = request.body
    denyApiKey(request)
    if (RESERVED_NAMES.includes(name))
      return gatewayProblemResponse('bad-request', `the user name '${name}' is reserved: choose another name`)
    if (name.includes(':'))
      return gatewayProblemResponse(
        'bad-request',
        `the user name '${name}' has a colon, so the user could not sign in with HTTP Basic or to the console: choose another name`,
      )
    if ((await findUserMechanisms(cluster, name)).length > 0)
      return gatewayProblemResponse(
        'already-exists',
        `user ${name} already exists: change its password, or choose another name`,
      )
    await setPassword(cluster, name, password, SCRAM_MECHANISMS)
    return jsonResponse(201, userJson(backend, name, SCRAM_MECHANISMS))
  },
})

const setUserPassword = defineRoute('PUT', '/v1/users/:user/password', {
  summary: 'Change a password',
  description:
    "Ends the user's sessions on every listener. Also deletes the delegation tokens that the user requested, and the user's API keys unless another user issued them. An API key cannot change passwords.",
  responses: NOT_FOUND,
  example: { parameters: { user: 'alice' }, request: NEW_PASSWORD, response: ALICE },
  ...onCluster('alter'),
  parameters: { user: NAME },
  body: exactObject('NewPassword', { description: 'The new password.', properties: { password: PASSWORD } }),
  responseSchemas: { 200: USER },
  async handle(request, { cluster, backend }: AdminContext) {
    const { user } = request.parameters
    denyApiKey(request)
    const mechanisms = await describeUserMechanisms(cluster, user)
    await setPassword(cluster, user, request.body.password, mechanisms)
    return jsonResponse(200, userJson(backend, user, mechanisms))
  },
})

const deleteUser = defineRoute('DELETE', '/v1/users/:user', {
  summary: 'Delete a user',
  description: "Deletes the user's password, API keys and delegation tokens. ACLs, roles and quotas remain.",
  responses: { ...NOT_FOUND, 409: 'You cannot delete yourself.' },
  example: {
    parameters: { user: 'alice' },
    response: { name: 'alice', roles: ['reader'], has_acls: true, has_quotas: false },
  },
  ...onCluster('alter'),
  parameters: { user: NAME },
  responseSchemas: {
    200: object('DeletedUser', {
      description: 'What a new user with the same name would inherit.',
      properties: {
        name: NAME,
        roles: USER.properties.roles,
        has_acls: boolean('Whether ACLs name the user.'),
        has_quotas: boolean(
          'Whether quotas name the user. Omitted without `describe-configs` on the cluster.',
        ),
      },
      required: ['name', 'roles', 'has_acls'],
    }),
  },
  async handle(request, { cluster, backend }: AdminContext) {
    const name = request.parameters.user
    if (name === request.principal.name)
      return gatewayProblemResponse(
        'conflict',
        `cannot delete ${name} while you are logged in as that user, because it could lock you out: log in as another user`,
      )
    const mechanisms = await describeUserMechanisms(cluster, name)
    const quotas = request.isVisible('describe-configs', 'cluster', CLUSTER_RESOURCE_NAME)
      ? await describeQuotas(cluster)
      : undefined
    await deletePasswords(cluster, name, mechanisms)
    return jsonResponse(200, {
      name,
      roles: backend.rolesOf(name),
      has_acls: await backend.hasAcls(`User:${name}`),
      has_quotas: quotas?.some(({ names }) => names.get('user') === name),
    })
  },
})

function userJson(backend: AdminBackend, name: string, mechanisms: Iterable<string>) {
  return { name, mechanisms: [...mechanisms], roles: backend.rolesOf(name) }
}

/**
 * Denies a password change if the caller uses an API key, or a session that began with one. The password
 * would outlive the key and its restricted permissions.
 */
function denyApiKey({ principal }: HttpRequest): void {
  if (principal.scope === null) return
  const detail =
    'an API key cannot set passwords: authenticate with a password, an OAuth token or a client certificate'
  failWith(createProblemResponse(PERMISSION_DENIED, detail))
}

export const USER_ROUTES = {
  listUsers,
  getUser,
  createUser,
  setUserPassword,
  deleteUser,
}
