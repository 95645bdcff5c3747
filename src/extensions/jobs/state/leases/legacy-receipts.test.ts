import { pack, unpack } from 'msgpackr'
import { expect, it } from 'vitest'
import { adapterCodec } from '../../../../state-machine/service/adapter/adapter-event.ts'
import { jobCodec } from '../job-codec.ts'

it.each(['ann', null])("reads and writes the previous release's receipts of the user %s", (user) => {
  const codec = adapterCodec(jobCodec())
  const stored = { kind: 'receipts', queue: 'q', user, added: ['fail 1 a', 'result-dropped 2 b'] }
  const event = codec.decode(null, pack(stored))!
  expect(event.internal).toMatchObject({
    sender: 'q',
    replies: [
      ['fail 1 a', '', 'ok'],
      ['complete 2 b', '', 'result-dropped'],
    ],
  })
  const { value, headers } = codec.encode(event)
  expect([unpack(value!), headers]).toEqual([stored, undefined])
})
