import { expect, test } from 'vitest'
import { ManualEnvironment } from '../../base/environment.ts'
import { ANONYMOUS } from '../../model/security/access-control.ts'
import { CHUNK_BYTES, ENVELOPE_STEP } from './envelope-schema.ts'
import { EnvelopeReceiver, forwardEnvelope } from './envelope-transfer.ts'

const CALLER = { principal: ANONYMOUS, clientHost: '192.0.2.7' }

function connect(dispatch: ConstructorParameters<typeof EnvelopeReceiver>[1]) {
  const environment = new ManualEnvironment()
  const receiver = new EnvelopeReceiver(environment, dispatch)
  const onClose = new Set<() => void>()
  const peer = {
    onClose(callback: () => void) {
      onClose.add(callback)
      return () => onClose.delete(callback)
    },
  }
  const request = async (_node: number, _name: string, step: unknown) =>
    ENVELOPE_STEP(step) && receiver.handle(step, peer)
  const caller = new AbortController()
  const forward = (frame: Buffer) => forwardEnvelope({ request }, 2, CALLER, frame, caller.signal)
  return { environment, onClose, request, caller, forward }
}

test.each([
  [1, 0],
  [CHUNK_BYTES, CHUNK_BYTES + 1],
  [2 * CHUNK_BYTES + 1, 2 * CHUNK_BYTES],
])('transfers a request of %i bytes and a response of %i', async (requestBytes, responseBytes) => {
  const request = Buffer.alloc(requestBytes, 'request')
  const response = Buffer.alloc(responseBytes, 'reply')
  const { forward, onClose } = connect(async ({ principal }, received) => {
    expect(principal).toBe(ANONYMOUS)
    expect(received.equals(request)).toBe(true)
    return response
  })
  expect((await forward(request)).equals(response)).toBe(true)
  expect(onClose.size).toBe(0)
})

test.each(['caller', 'connection', 'timeout'])('a waiting request ends with its %s', async (cause) => {
  const { forward, caller, onClose, environment } = connect(
    (_caller, request, aborted) =>
      new Promise((resolve) => aborted.addEventListener('abort', () => resolve(request))),
  )
  const response = forward(Buffer.alloc(1))
  if (cause === 'caller') caller.abort()
  else if (cause === 'timeout') environment.advance(60_000)
  else for (const callback of onClose) callback()
  await expect(response).rejects.toThrow('aborted')
})

test('rejects transfers above the memory limit until an earlier one ends', async () => {
  const { request } = connect(async (_caller, frame) => frame)
  const start = {
    kind: 'start',
    actor: 'client',
    user: null,
    clientHost: '',
    scope: null,
    size: 100_000_000,
    chunk: Buffer.alloc(1),
  }
  await request(2, '', { ...start, id: 1 })
  await expect(request(2, '', { ...start, user: 'bob', id: 2 })).rejects.toThrow('memory limit')
  await expect(request(2, '', { ...start, kind: 'cancel', id: 1 })).rejects.toThrow('cancelled')
  expect(await request(2, '', { ...start, id: 3 })).toBeNull()
})

test("one user's unread responses leave memory for other users", async () => {
  const response = Buffer.alloc(8_000_000)
  const { request, environment } = connect(async () => response)
  const start = {
    kind: 'start',
    actor: 'client',
    clientHost: '',
    scope: null,
    size: 1,
    chunk: Buffer.alloc(1),
  }
  const send = (user: string, id: number) => request(2, '', { ...start, user, id })
  await Promise.allSettled(Array.from({ length: 20 }, (_, id) => send('alice', id)))
  await expect(send('alice', 20)).rejects.toThrow('memory limit')
  expect(await send('bob', 21)).toMatchObject({ size: response.length })
  environment.advance(60_000)
  expect(await send('alice', 22)).toMatchObject({ size: response.length })
})
