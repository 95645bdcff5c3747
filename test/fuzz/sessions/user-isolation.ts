import type { Identity } from '../../integration/authorization/endpoints/access-model.ts'
import type { EndpointFixture } from '../../integration/authorization/endpoints/endpoint-fixture.ts'
import { invariant } from '../target.ts'

const MEMORY_BYTES = 25 * 1024 * 1024
const BATCHES_MAX = 1_000
const BATCH = Array.from({ length: 100 }, (_, index) => ({ name: `${index}`.padEnd(200, 'x') }))

/**
 * Checks isolation between two users of the counters and the keyspace. Neither may exhaust the memory or read
 * the other's data.
 */
export async function attackSharedState(fixture: EndpointFixture): Promise<void> {
  const [attacker, victim] = (await fixture.addUsers(['attacker', 'victim'])) as [Identity, Identity]
  for (const acl of fixture.model.acls)
    if (acl.isDeny && acl.principal === 'User:*') await fixture.removeAcl(acl)
  await fixture.addAcls(
    [attacker, victim].flatMap(({ user }) =>
      ['write counter shared*', 'write key shared*', 'all topic *'].map((permission) => ({
        principal: `User:${user}`,
        permission,
      })),
    ),
  )
  const send = (identity: Identity, line: string, body?: object, headers = {}) =>
    fixture.done(fixture.clients.http(identity, line, JSON.stringify(body), headers))

  const { outcome } = await send(attacker, 'GET /v1/topics/__runs/records')
  const readsAll = fixture.model.permissionsOf(attacker)('cluster-action cluster')
  invariant(readsAll || outcome === 'denied', 'a wildcard ACL allowed reading a service topic over HTTP')

  for (const identity of [attacker, victim])
    await send(identity, 'POST /v1/counters/shared', { name: 'once' }, { 'idempotency-key': 'same' })
  const { value } = await fixture.admin<{ value: string }>('GET /v1/counters/shared/once')
  invariant(value === '2', 'idempotency keys must be scoped by user')

  await fixture.configure('service.memory.bytes', `${MEMORY_BYTES}`)
  const isFull = async (identity: Identity, index: number): Promise<boolean> =>
    /service\.memory/.test((await send(identity, `POST /v1/counters/shared-${index}`, BATCH)).text)
  let index = 0
  while (!(await isFull(attacker, index)))
    invariant(++index < BATCHES_MAX, 'counters must have a memory limit')
  // The attacker fills the remaining memory with batches that stay below the per-namespace limit.
  for (let name = 0; name < BATCH.length; name++)
    await send(attacker, `POST /v1/counters/shared-${index}-${name}`, BATCH.slice(0, 10))
  invariant(!(await isFull(victim, index + 1)), 'one user exhausted the counter memory of another')

  const set = async (identity: Identity, key: string): Promise<string> =>
    (await fixture.done(fixture.clients.redis(identity, `SET shared-${key} ${'x'.repeat(4_000)}`))).text
  for (let count = 0; !(await set(attacker, `${count}`)).startsWith('-OOM'); count++)
    invariant(count < BATCHES_MAX, 'the keyspace must have a memory limit')
  invariant(
    (await set(victim, 'victim')).startsWith('+OK'),
    'one user exhausted the keyspace memory of another',
  )
}
