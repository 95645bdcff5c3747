import { expect, it } from 'vitest'
import { httpRequest } from '../../../test/support/http-request.ts'
import { advanceUntilSettled, promisesSettled } from '../../../test/support/turns.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { Keyring } from '../../base/keyring.ts'
import type { LockCommand, LockReply } from './lock-command.ts'
import { Locks } from './locks.ts'

const ASK = { name: 'a', owner: '', data: '', limit: 1, ttlMs: 86_400_000, delayMs: 0 }

function locksOf(environment: ManualEnvironment, submit: ConstructorParameters<typeof Locks>[0]['submit']) {
  return new Locks({
    environment,
    submit,
    isUnused: async () => false,
    authorize: () => undefined,
    sourceTopics: null,
    sender: null,
    keyring: new Keyring(),
    query: () => new Promise(() => {}),
  })
}

/** A request that waits for a lock, whose machine has no leader until `lead` is called. */
function waiting() {
  const environment = new ManualEnvironment()
  const asked: LockCommand['kind'][] = []
  let isLed = false
  const submit = (_name: string, { kind }: LockCommand): Promise<LockReply | { refused: 'not-leader' }> => {
    asked.push(kind)
    if (!isLed) return Promise.resolve({ refused: 'not-leader' })
    return kind === 'leave' ? Promise.resolve({ kind: 'released' }) : new Promise(() => {})
  }
  const locks = locksOf(environment, submit)
  const client = new AbortController()
  const request = httpRequest({ aborted: client.signal })
  const reply = locks.acquire(ASK, 60_000, request)
  const lead = () => {
    isLed = true
  }
  return { environment, asked, client, reply, lead }
}

it('a request whose client goes while there is no leader does not ask the next one for the lock', async () => {
  const { environment, asked, client, reply, lead } = waiting()
  await promisesSettled()
  client.abort()
  lead()
  await advanceUntilSettled(environment, reply)
  expect(asked.filter((kind) => kind === 'acquire')).toHaveLength(1)
})

it('a request is taken back by the next leader where the last one could not do it', async () => {
  const { environment, asked, client, lead } = waiting()
  client.abort()
  await promisesSettled()
  const before = asked.length
  lead()
  environment.advance(1_000)
  await promisesSettled()
  expect(asked.slice(before)).toEqual(['leave'])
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
  const principal = { name: 'ann', scope: null, isOver: () => lost === 'login' }
  const request = httpRequest({ principal, sees: () => lost !== 'permission' })
  await expect(locks.acquire(ASK, 60_000, request)).rejects.toMatchObject({ answer: { status: 403 } })
  expect(commands).toEqual(['acquire', 'leave'])
})
