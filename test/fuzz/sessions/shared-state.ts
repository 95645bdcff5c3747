import type { Identity } from '../../authorization/endpoints/access-model.ts'
import type { EndpointRig } from '../../authorization/endpoints/rig.ts'
import { promised } from '../target.ts'

const MEMORY_BYTES = 16 * 1024 * 1024
const BATCHES_MAX = 1_000
const BATCH = Array.from({ length: 100 }, (_, index) => ({ name: `${index}`.padEnd(200, 'x') }))

/** Ends a service life with two users who share the counter service. Neither can take it, or its data, from the other. */
export async function attackSharedState(rig: EndpointRig): Promise<void> {
  const [attacker, victim] = (await rig.addUsers(['attacker', 'victim'])) as [Identity, Identity]
  for (const acl of rig.model.acls) if (acl.isDeny && acl.principal === 'User:*') await rig.removeAcl(acl)
  await rig.addAcls(
    [attacker, victim].flatMap(({ user }) =>
      ['write counter shared*', 'all topic *'].map((permission) => ({
        principal: `User:${user}`,
        permission,
      })),
    ),
  )
  const send = (identity: Identity, line: string, body?: object, headers = {}) =>
    rig.done(rig.clients.http(identity, line, JSON.stringify(body), headers))

  const { outcome } = await send(attacker, 'GET /v1/topics/__runs/records')
  const readsAll = rig.model.permissionsOf(attacker)('cluster-action cluster')
  promised(readsAll || outcome === 'denied', 'a wildcard ACL does not allow reading service topics over HTTP')

  for (const identity of [attacker, victim])
    await send(identity, 'POST /v1/counters/shared', { name: 'once' }, { 'idempotency-key': 'same' })
  const { value } = await rig.admin<{ value: string }>('GET /v1/counters/shared/once')
  promised(value === '2', 'two users can use the same idempotency key')

  await rig.configure('service.memory.bytes', `${MEMORY_BYTES}`)
  const isFull = async (identity: Identity, index: number): Promise<boolean> =>
    /service\.memory/.test((await send(identity, `POST /v1/counters/shared-${index}`, BATCH)).text)
  let index = 0
  while (!(await isFull(attacker, index))) promised(++index < BATCHES_MAX, 'counters have a memory limit')
  // The attacker takes what is left in pieces that no limit per namespace stops.
  for (let name = 0; name < BATCH.length; name++)
    await send(attacker, `POST /v1/counters/shared-${index}-${name}`, BATCH.slice(0, 10))
  promised(
    !(await isFull(victim, index + 1)),
    'a user can create counters after another has used up their share',
  )
}
