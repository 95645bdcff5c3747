import { Client, credentials, Metadata, type ServiceError, status } from '@grpc/grpc-js'
import { afterEach, expect, it } from 'vitest'
import { entryOf } from '../../../test/support/known-users.ts'
import { manual } from '../../../test/support/turns.ts'
import { DescriptorBudget } from '../../base/descriptor-budget.ts'
import { ManualEnvironment, systemEnvironment } from '../../base/environment.ts'
import { silentLogger } from '../../base/logger.ts'
import { type Entry, OPEN_ENTRY, type Right } from '../../base/rights.ts'
import { Admission } from '../admission/admission.ts'
import type { UserAccount } from '../admission/user-account.ts'
import { RlsListener } from './rls-listener.ts'

const closings: (() => unknown)[] = []
afterEach(async () => {
  for (const close of closings.splice(0).reverse()) await close()
})

/** A listener with one method, and clients for it. */
async function listening(
  handle: () => Promise<Buffer | string>,
  descriptors?: DescriptorBudget,
  entry: Entry = OPEN_ENTRY,
) {
  const environment = new ManualEnvironment()
  const needs = (request: Buffer): readonly Right[] => [
    { operation: 'write', type: 'limit', name: String(request) },
  ]
  const methods = [{ path: '/test.Service/Method', needs, handle }]
  const admission = new Admission(systemEnvironment)
  const around = { admission, environment, logger: silentLogger, descriptors, entry }
  const listener = await RlsListener.open({ host: '127.0.0.1', port: 0, methods, ...around })
  closings.push(() => listener.close(0))
  const client = () => {
    const one = new Client(`127.0.0.1:${listener.port}`, credentials.createInsecure(), {
      'grpc.use_local_subchannel_pool': 1,
    })
    closings.push(() => one.close())
    const bytes = (buffer: Buffer) => buffer
    return (message = Buffer.alloc(0), authorization = '') =>
      new Promise<Buffer | ServiceError>((resolve) => {
        const metadata = new Metadata()
        if (authorization !== '') metadata.set('authorization', authorization)
        one.makeUnaryRequest(methods[0]!.path, bytes, bytes, message, metadata, (error, answer) =>
          resolve(error ?? answer!),
        )
      })
  }
  return { listener, environment, client, admission }
}

it('a call that fails is answered, and the next one is served', async () => {
  let calls = 0
  const { client } = await listening(async () => {
    if (++calls === 1) throw new TypeError('not foreseen')
    return Buffer.from('ok')
  })
  const ask = client()
  expect(await ask()).toMatchObject({
    code: status.INTERNAL,
    details: 'internal error; see the broker log for details',
  })
  expect(await ask()).toEqual(Buffer.from('ok'))
})

it('a long header of a request may be in several descriptors: no answer would let it pass', async () => {
  const { client } = await listening(async () => Buffer.from('ok'))
  expect(await client()(Buffer.alloc(10 * 60 * 1024))).toEqual(Buffer.from('ok'))
})

it('a connection takes a descriptor, and is refused where there is none', async () => {
  const descriptors = new DescriptorBudget(1, { log: 0, connection: 0, other: 1 })
  const { client } = await listening(async () => Buffer.from('ok'), descriptors)
  const first = client()
  expect(await first()).toEqual(Buffer.from('ok'))
  expect(await client()()).toMatchObject({ code: status.UNAVAILABLE })
  expect(await first()).toEqual(Buffer.from('ok'))
})

it('a call that hangs is cut off when the time for closing is over', async () => {
  const asked = manual<void>()
  const { listener, environment, client } = await listening(() => {
    asked.resolve()
    return new Promise(() => {})
  })
  const answer = client()()
  await asked.promise
  const closed = listener.close(1_000)
  environment.advance(1_000)
  await closed
  expect(await answer).toMatchObject({ code: status.UNAVAILABLE })
})

it('where users say who they are, each asks about what it may', async () => {
  const entry = entryOf(new Set(['ann write limit edge']))
  const { client } = await listening(async () => Buffer.from('ok'), undefined, entry)
  const ask = client()
  const edge = Buffer.from('edge')
  const basic = (words: string) => `Basic ${Buffer.from(words).toString('base64')}`
  expect(await ask(edge, 'Bearer token-ann')).toEqual(Buffer.from('ok'))
  expect(await ask(edge, basic('ann:ann'))).toEqual(Buffer.from('ok'))
  for (const wrong of ['', 'Bearer token-eve', basic('ann:eve'), basic('ann')])
    expect(await ask(edge, wrong)).toMatchObject({ code: status.UNAUTHENTICATED })
  expect(await ask(Buffer.from('shop'), 'Bearer token-ann')).toMatchObject({
    code: status.PERMISSION_DENIED,
    details: "ann does not have the 'write' permission on limit shop",
  })
})

it('a busy client can log in while other clients hold all memory for unauthenticated connections', async () => {
  const known = entryOf(new Set(['ann write limit edge']))
  const login = manual<void>()
  const byToken = (token: string) => login.promise.then(() => known.authenticator!.byToken(token, ''))
  const entry = { ...known, authenticator: { ...known.authenticator!, byToken } }
  const { client, admission } = await listening(async () => Buffer.from('ok'), undefined, entry)
  const { memory } = admission.endpoints[0]!.unauthenticated as UserAccount
  memory.add(memory.capacityBytes)
  const ask = client()
  const answers = [1, 2, 3].map(() => ask(Buffer.from('edge'), 'Bearer token-ann'))
  await Promise.race(answers)
  login.resolve()
  expect(await Promise.all(answers)).toContainEqual(Buffer.from('ok'))
})
