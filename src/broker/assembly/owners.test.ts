import { expect, it } from 'vitest'
import { ANONYMOUS, type Authorizer } from '../../base/access.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import type { Right } from '../../base/rights.ts'
import { Owners } from './owners.ts'

const DEFINITION = {}
const ANN = { name: 'ann', clientHost: '10.0.0.1' }
const rightsOf = (): readonly Right[] => [{ operation: 'read', type: 'topic', name: 'orders' }]

async function started(allows: Authorizer['allows'] | null, isReachable = true) {
  const environment = new ManualEnvironment()
  const controller = { isReachable }
  const owners = new Owners({
    environment,
    security: {
      authorizer: allows && { allows, allowsAny: () => true },
      accounts: { idOf: () => null },
      tables: { subscribe() {} },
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
  const { owners, controller, pass } = await started(() => true, false)
  const denial = () => owners.denialOf(ANN, DEFINITION, rightsOf)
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
  const { owners } = await started(({ clientHost }) => clientHost === ANN.clientHost)
  expect(owners.denialOf(ANN, DEFINITION, rightsOf)).toBeNull()
  expect(owners.denialOf({ ...ANN, clientHost: '10.0.0.2' }, DEFINITION, rightsOf)).toContain(
    'ann does not have',
  )
})

it('a definition from before the authorizer was enabled belongs to the anonymous user', async () => {
  const unsecured = await started(null)
  const owner = unsecured.owners.ownerOf({ principal: ANONYMOUS, clientHost: '127.0.0.1' })
  expect(unsecured.owners.denialOf(owner, DEFINITION, rightsOf)).toBeNull()
  const secured = await started(({ principal }) => principal.name !== ANONYMOUS.name)
  expect(secured.owners.denialOf(owner, DEFINITION, rightsOf)).toContain('an unauthenticated client')
})

it('the authorizer is queried once per definition until permissions change', async () => {
  let count = 0
  const { owners } = await started(() => ++count > 0)
  for (let use = 0; use < 3; use++) owners.denialOf(ANN, DEFINITION, rightsOf)
  expect(count).toBe(1)
})
