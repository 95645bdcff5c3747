import { expect, it } from 'vitest'
import { httpRequest } from '../../../test/support/http-request.ts'
import { advanceUntilSettled, promisesSettled } from '../../../test/support/turns.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { Keyring } from '../../base/keyring.ts'
import type { LockCommand, LockReply } from './lock-command.ts'
import { Locks } from './locks.ts'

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
  const locks = new Locks({
    environment,
    submit,
    isUnused: async () => false,
    authorize: () => undefined,
    sourceTopics: null,
    sender: null,
    keyring: new Keyring(),
    query: () => new Promise(() => {}),
  })
  const client = new AbortController()
  const request = httpRequest({ aborted: client.signal })
  const ask = { name: 'a', owner: '', data: '', limit: 1, ttlMs: 86_400_000, delayMs: 0 }
  const reply = locks.acquire(ask, 60_000, request)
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
