import { expect, it, onTestFinished } from 'vitest'
import { MemoryBroker } from '../../../test/support/brokers/memory-broker.ts'
import { produce } from '../../../test/support/clients/kafka-request-helpers.ts'
import { webhooks } from '../../extensions/webhooks/service.ts'
import { encodeBatch } from '../../protocol/records.ts'

const BATCH_RECORDS = 3_000
const keyAt = (offset: number) => `key ${offset % 997}`

// The smaller budget has room for the newest three blocks only.
it.each(['650000000', '1048576'])(
  'finds all records of some keys with service.memory.bytes=%s',
  async (bytes) => {
    const service = webhooks.clone()
    const broker = await MemoryBroker.start({ 'service.memory.bytes': bytes }, { services: [service] })
    onTestFinished(() => broker.stop())
    const client = await broker.connect()
    await broker.createTopic(client, 'history')
    const topics = service.port.sourceTopics!
    const source = { topicId: topics.find('history')!.topicId, partition: 0 }
    const keys = ['key 0', 'key 996', 'absent']
    for (let count = BATCH_RECORDS; count <= 8 * BATCH_RECORDS; count += BATCH_RECORDS) {
      const records = Array.from({ length: BATCH_RECORDS }, (_, index) => ({
        key: Buffer.from(keyAt(count - BATCH_RECORDS + index)),
        value: null,
      }))
      await produce(client, 'history', encodeBatch({ records }))
      const found: number[] = []
      for (let endOffset: number | null = Number.MAX_SAFE_INTEGER; endOffset !== null; ) {
        const page = await topics.findByKeys(source, { keys, startOffset: 1, endOffset, limit: 7 }, () => [
          undefined,
        ])
        found.push(...page!.records.map(({ offset }) => offset))
        endOffset = page!.nextOffset as number | null
      }
      const offsets = Array.from({ length: count - 1 }, (_, index) => count - 1 - index)
      expect(found).toEqual(offsets.filter((offset) => keys.includes(keyAt(offset))))
    }
  },
)
