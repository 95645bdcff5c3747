import { expect, it } from 'vitest'
import { liveBytes } from '../../test/support/runtime/live-bytes.ts'
import { ManualEnvironment } from '../base/environment.ts'
import type { OutboundRequest } from '../base/http-sender.ts'
import { HttpExchange } from './http-exchange.ts'

it('copies the chunks of a response, because each is a slice of a large read buffer', async () => {
  const request = { timeoutMs: 1_000, responseBytesMax: 3 } as OutboundRequest
  const responses = { add: (deliver: () => void) => deliver() }
  const exchange = new HttpExchange(request, new ManualEnvironment(), responses as never, undefined)
  const readBuffer = Buffer.alloc(65_536)
  for (const byte of Buffer.from('aéb'))
    exchange.onResponseData({} as never, readBuffer.fill(byte).subarray(0, 1))
  expect(await exchange.response).toMatchObject({ body: 'aé' })
})

it('retains no object for each chunk of a response', () => {
  const request = { timeoutMs: 1_000, responseBytesMax: 1_000_000 } as OutboundRequest
  const exchange = new HttpExchange(request, new ManualEnvironment(), {} as never, undefined)
  const chunk = Buffer.alloc(1)
  const before = liveBytes()
  for (let count = 0; count < 400_000; count++) exchange.onResponseData({} as never, chunk)
  expect(liveBytes() - before).toBeLessThan(3_000_000)
  exchange.abort()
})
