import { expect, it } from 'vitest'
import { httpRequest } from '../../../../test/support/fakes/http-request.ts'
import { advanceUntilSettled, promisesSettled } from '../../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../../base/environment.ts'
import { Keyring } from '../../../model/security/keyring.ts'
import { NO_LINKS } from '../../../state-machine/service/linked-resource.ts'
import { LockRouter } from '../lock-router.ts'
import type { LockCommand, LockReply } from '../state/lock-command.ts'

const LOCK_REQUEST = { name: 'a', owner: '', data: '', limit: 1, ttlMs: 86_400_000, delayMs: 0 }

function locksOf(
  environment: ManualEnvironment,
  submit: ConstructorParameters<typeof LockRouter>[0]['submit'],
) {
  return new LockRouter({
    partitionCount: 1,
    allPartitions: [0],
    isIsolated: false,
    valueBytesMax: 0,
    partitionOf: () => 0,
    peerOf: () => undefined,
    share: () => new Promise(() => {}),
    environment,
    submit,
    isUnused: async () => false,
    authorize: () => undefined,
    hasDenyRule: () => false,
    credentialIdOf: () => undefined,
    sourceTopics: null,
    validateRecord: () => null,
    featureLevel: 1,
    portalUrl: null,
    links: NO_LINKS,
    sender: null,
    keyring: new Keyring(),
    query: () => new Promise(() => {}),
  })
}

/** Starts an acquire request for a lock whose partition has no leader until `lead` is called. */
function startWaiting() {
  const environment = new ManualEnvironment()
  const submitted: LockCommand['kind'][] = []
  let hasLeader = false
  const submit = (_name: string, { kind }: LockCommand): Promise<LockReply | { rejected: 'not-leader' }> => {
    submitted.push(kind)
    if (!hasLeader) return Promise.resolve({ rejected: 'not-leader' })
    return kind === 'withdraw' ? Promise.resolve({ kind: 'released' }) : new Promise(() => {})
  }
  const locks = locksOf(environment, submit)
  const client = new AbortController()
  const request = httpRequest({ aborted: client.signal })
  const reply = locks.acquire(LOCK_REQUEST, 60_000, request)
  const lead = () => {
    hasLeader = true
  }
  return { environment, submitted, client, reply, lead }
}

it('does not retry an acquire if the client disconnects while there is no leader', async () => {
  const { environment, submitted, client, reply, lead } = startWaiting()
  await promisesSettled()
  client.abort()
  lead()
  await advanceUntilSettled(environment, reply)
  expect(submitted.filter((kind) => kind === 'acquire')).toHaveLength(1)
})

it('retries a failed withdrawal on the next leader', async () => {
  const { environment, submitted, client, lead } = startWaiting()
  client.abort()
  await promisesSettled()
  const before = submitted.length
  lead()
  environment.advance(1_000)
  await promisesSettled()
  expect(submitted.slice(before)).toEqual(['withdraw'])
})

it.each([
  ['permission', 'held'],
  ['permission', 'waiting'],
  ['login', 'held'],
])('a request that lost its %s is withdrawn when the leader returns "%s"', async (lost, kind) => {
  const commands: string[] = []
  const locks = locksOf(new ManualEnvironment(), async (_name, command) => {
    commands.push(command.kind)
    return { kind: commands.length === 1 ? kind : 'released' } as LockReply
  })
  const principal = { name: 'ann', scope: null, isRevoked: () => lost === 'login' }
  const request = httpRequest({ principal, isVisible: () => lost !== 'permission' })
  await expect(locks.acquire(LOCK_REQUEST, 60_000, request)).rejects.toMatchObject({
    response: { status: 403 },
  })
  expect(commands).toEqual(['acquire', 'withdraw'])
})
