import {
  ALLOW_ALL_AUTHORIZER,
  type Authenticator,
  type Authorizer,
  type Operation,
  type Principal,
} from '../../../src/model/security/access-control.ts'
import type { ListenerAuth } from '../../../src/model/security/permissions.ts'

/** The settings of a listener with neither authentication nor ACLs. */
export const NO_LISTENER_AUTH: ListenerAuth = { authenticator: null, authorizer: ALLOW_ALL_AUTHORIZER }

const IMPLYING_DESCRIBE: readonly Operation[] = ['read', 'write', 'alter', 'delete']

/**
 * Creates an authenticator and authorizer from permissions such as `ann write topic orders` or `ann write
 * topic *`. A user's password is NAME, and their token `token-NAME`. As in Kafka, some operations imply
 * `describe`. Later changes to the set take effect.
 */
export function fakeAccessControl(permissions: ReadonlySet<string>): ListenerAuth {
  const names = () => new Set([...permissions].map((permission) => permission.split(' ', 1)[0]!))
  const principalOf = (name: string): Principal | null => (names().has(name) ? { name, scope: null } : null)
  const authenticator: Authenticator = {
    verifyPassword: async (name, password) => (password === name ? principalOf(name) : null),
    verifyToken: async (token) => principalOf(token.replace(/^token-/, '')),
  }
  const has = (text: string) => permissions.has(text)
  const authorizer: Authorizer = {
    allows({ principal }, operation, type, name) {
      const operations = operation === 'describe' ? [operation, ...IMPLYING_DESCRIBE] : [operation]
      return operations.some((one) =>
        [name, '*'].some((resource) => has(`${principal.name} ${one} ${type} ${resource}`)),
      )
    },
    allowsAny: ({ principal }, operation, type) =>
      [...permissions].some((permission) => permission.startsWith(`${principal.name} ${operation} ${type} `)),
  }
  return { authenticator, authorizer }
}
