import { describe, expect, it } from 'vitest'
import { type Uuid, uuidFromString, ZERO_UUID } from '../../../base/uuid.ts'
import type { RecordHeader } from '../../../protocol/records.ts'
import { messageIdOf } from './message-id.ts'

const header = (key: string, value: string) => ({ key, value: Buffer.from(value) })
const TOPIC = uuidFromString('AAAAAAAAAAAAAAAAAAAAAQ')!
const idOf = (topicId: Uuid, partition: number, offset: number, headers: RecordHeader[]) =>
  messageIdOf({ source: { topicId, partition }, offset, leaderEpoch: 10, headers })

describe('webhook message ID', () => {
  it('comes from a record header if that is safe to sign and send', () => {
    const both = [header('idempotency-key', 'key-1'), header('webhook-id', 'evt_1')]
    expect(idOf(TOPIC, 0, 0, both)).toBe('evt_1')
    expect(idOf(TOPIC, 0, 0, both.slice(0, 1))).toBe('key-1')
    for (const unusable of ['a.b', 'a b', 'ä', '', 'x'.repeat(256)])
      expect(idOf(TOPIC, 0, 0, [header('webhook-id', unusable), header('idempotency-key', 'k')])).toBe('k')
  })

  it('is otherwise derived from the topic ID, partition and offset', () => {
    const zeros = '0'.repeat(22)
    expect(idOf(ZERO_UUID, 0, 0, [])).toBe(`msg_${zeros}_0_0_A`)
    expect(idOf(TOPIC, 61, 62, [header('webhook-id', 'a.b')])).toBe(`msg_${zeros.slice(1)}1_z_10_A`)
    const last = idOf('\xff'.repeat(16) as Uuid, 2 ** 31 - 1, Number.MAX_SAFE_INTEGER, [])
    expect(last).toBe('msg_7n42DGM5Tflk9n8mt7Fhc7_2LKcb1_fFgnDxSe7_A')
  })
})
