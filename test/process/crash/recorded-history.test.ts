import { describe, expect, it } from 'vitest'
import { RecordedHistory } from './recorded-history.ts'

const producer = { name: 'p', stop: async () => {} }

describe('RecordedHistory.progress', () => {
  it('resolves when every client has received an acknowledgement', async () => {
    const history = new RecordedHistory()
    const progress = history.progress([producer])
    history.record({ kind: 'acked', producer: 'p', partition: 0, sequence: 0, offset: 0 })
    history.record({ kind: 'commit-acked', partition: 0, offset: 1 })
    await expect(progress).resolves.toBe('commit-acked')
  })

  it('rejects immediately with the reason if a client exits', async () => {
    const history = new RecordedHistory()
    const progress = history.progress([producer])
    history.record({ kind: 'client-ended', client: 'p', reason: '1, out of order' })
    await expect(progress).rejects.toThrow('p exited: 1, out of order')
    await expect(history.progress([producer])).rejects.toThrow('out of order')
  })
})
