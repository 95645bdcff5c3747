import { expect, it } from 'vitest'
import { unlimitedMemory } from '../../../../state-machine/service/memory-budget.ts'
import { messagePackCodec } from '../../../../state-machine/service/message-pack-codec.ts'
import { SessionTable } from '../../../../state-machine/service/requests/session-table.ts'
import { REPORT_RECEIPTS } from './legacy-receipts.ts'

it("reads and writes the previous release's records that add and remove receipts", () => {
  const { responses } = unlimitedMemory()
  const table = new SessionTable(responses)
  for (const added of [['fail 1 a', 'result-dropped 2 b'], null]) {
    const record = { kind: 'receipts', queue: 'q', user: 'ann', added }
    const event = REPORT_RECEIPTS.decodeSession!(record, null, null)!
    table.apply(event)
    expect(responses.usedBytes > 0).toBe(added !== null)
    expect(REPORT_RECEIPTS.encodeSession!(event)).toEqual(messagePackCodec().encode(record))
  }
})
