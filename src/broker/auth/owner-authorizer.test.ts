import { expect, it } from 'vitest'
import { ManualEnvironment } from '../../base/environment.ts'
import { ANONYMOUS, type Authorizer } from '../../model/security/access-control.ts'
import type { Permission } from '../../model/security/permissions.ts'
import { createApiKeyScope } from '../../security/api-keys/key-scope.ts'
import { OwnerAuthorizer } from './owner-authorizer.ts'

const DEFINITION = {}
const ANN = { name: 'ann', clientHost: '10.0.0.1' }
const permissionsOf = (): readonly Permission[] => [{ operation: 'read', type: 'topic', name: 'orders' }]

async function startFixture(allows: Authorizer['allows'] | null, isReachable = true) {
  const environment = new ManualEnvironment()
  const controller = { isReachable }
  const owners = new OwnerAuthorizer({
    environment,
    security: {
      authorizer: allows && { allows, allowsAny: () => true },
      aclAuthorizer: null,
      audit: null,
      counters: { allowed: 0, denied: 0 },
      accounts: { idOf: () => null },
      tables: { subscribe() {}, entries: () => new Map() },
    },
    metadata: {
      image: { topics: new Map() } as never,
      subscribe: () => () => {},
      barrier: { pass: async () => controller.isReachable },
    },
  })
  const pass = async (seconds: number): Promise<void> => {
    for (let count = 0; count < seconds; count++) {
      environment.advance(1_000)
      await new Promise(setImmediate)
    }
  }
  await pass(1)
  return { owners, controller, pass }
}

it('a broker acts for owners only if it has confirmed its ACLs in the last 30 s', async () => {
  const { owners, controller, pass } = await startFixture(() => true, false)
  const denial = () => owners.denialOf(ANN, DEFINITION, permissionsOf)
  expect(denial()).toContain('cannot confirm')
  controller.isReachable = true
  await pass(60)
  expect(denial()).toBeNull()
  controller.isReachable = false
  await pass(20)
  expect(denial()).toBeNull()
  await pass(11)
  expect(denial()).toContain('cannot confirm')
})

it('host ACLs apply to the address from which a definition was saved', async () => {
  const { owners } = await startFixture(({ clientHost }) => clientHost === ANN.clientHost)
  expect(owners.denialOf(ANN, DEFINITION, permissionsOf)).toBeNull()
  expect(owners.denialOf({ ...ANN, clientHost: '10.0.0.2' }, DEFINITION, permissionsOf)).toContain(
    'ann does not have',
  )
})

it('a definition from before the authorizer was enabled belongs to the anonymous user', async () => {
  const unsecured = await startFixture(null)
  const owner = unsecured.owners.ownerOf({ principal: ANONYMOUS, clientHost: '127.0.0.1' })
  expect(unsecured.owners.denialOf(owner, DEFINITION, permissionsOf)).toBeNull()
  const secured = await startFixture(({ principal }) => principal.name !== ANONYMOUS.name)
  expect(secured.owners.denialOf(owner, DEFINITION, permissionsOf)).toContain('an unauthenticated client')
})

it('the authorizer is queried once per definition until permissions change', async () => {
  let count = 0
  const { owners } = await startFixture(() => ++count > 0)
  for (let use = 0; use < 3; use++) owners.denialOf(ANN, DEFINITION, permissionsOf)
  expect(count).toBe(1)
})

it.each([
  ['orders', true],
  ['other', false],
])('an owner for any topic keeps the scope of an API key for topic %s', async (name, isAllowed) => {
  const { owners } = await startFixture(
    ({ principal }, ...access) => principal.scope?.includes(...access) ?? true,
  )
  const scope = createApiKeyScope([{ operation: 'read', type: 'topic', pattern: 'literal', name }])
  const owner = owners.ownerForAnyTopic({ principal: { name: 'ann', scope }, clientHost: '' })
  expect(owners.denialOf(owner, DEFINITION, permissionsOf) === null).toBe(isAllowed)
})
