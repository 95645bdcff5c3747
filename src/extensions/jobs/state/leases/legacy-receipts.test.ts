import { pack, unpack } from 'msgpackr'
import { expect, it } from 'vitest'
import { adapterCodec } from '../../../../state-machine/service/adapter/adapter-event.ts'
import { unlimitedMemory } from '../../../../state-machine/service/memory-budget.ts'
import type { SessionEvent } from '../../../../state-machine/service/requests/session.ts'
import { SessionTable } from '../../../../state-machine/service/requests/session-table.ts'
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

it("reads and writes the previous release's removal of expired receipts", () => {
  const codec = adapterCodec(jobCodec())
  const { responses } = unlimitedMemory()
  const table = new SessionTable(responses)
  for (const added of [['fail 1 a'], null]) {
    const stored = { kind: 'receipts', queue: 'q', user: 'ann', added }
    const event = codec.decode(null, pack(stored))!
    table.apply(event.internal as SessionEvent)
    expect(responses.usedBytes > 0).toBe(added !== null)
    expect(unpack(codec.encode(event).value!)).toEqual(stored)
  }
})
