import { afterEach, describe, expect, test } from 'vitest'
import { type LogFields, silentLogger } from '../../../src/base/logger.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { batchOf, fetchOne, produce } from '../../support/clients/kafka-request-helpers.ts'

let broker: MemoryBroker

afterEach(() => broker.stop())

const PATH = '/data/t-0/00000000000000000000.log'

/** Flips a bit in a segment of ten batches and waits for the scrubber to log it. */
async function corruptAndScrub(
  batch: number,
  byte: number,
): Promise<{ logged: LogFields[]; client: Awaited<ReturnType<MemoryBroker['connect']>> }> {
  const logged: LogFields[] = []
  let onLogged = (): void => {}
  const found = new Promise<void>((resolve) => {
    onLogged = resolve
  })
  const logger = {
    ...silentLogger,
    error: (message: string, fields: LogFields = {}) => {
      if (!message.startsWith('found corrupt records')) return
      logged.push(fields)
      onLogged()
    },
  }
  const settings = { 'log.scrub.interval.ms': '100' }
  broker = await MemoryBroker.start(settings, { logger })
  const client = await broker.connect()
  await broker.createTopic(client, 't', { 'segment.bytes': '1048576', 'max.message.bytes': '2000000' })
  // Ten 100 KB batches fill the first segment. The rest go to a new one.
  for (let count = 0; count < 12; count++) await produce(client, 't', batchOf(['x'.repeat(100_000)]))
  const bytes = broker.fileSystem.peek(PATH)
  const at = batch * (bytes.length / 10) + byte
  broker.fileSystem.poke(PATH, at, Buffer.from([bytes[at]! ^ 0x10]))
  await found
  return { logged, client }
}

describe('a flipped bit on disk', () => {
  test('R-6: is logged with its location, and only its batch returns CORRUPT_MESSAGE', async () => {
    const { logged, client } = await corruptAndScrub(3, 5000)
    expect(logged).toEqual([
      expect.objectContaining({
        topic: 't',
        partition: 0,
        path: PATH,
        reason: 'bad-crc',
        firstOffset: 3,
        lastOffset: 3,
      }),
    ])
    const errorAt = async (fetchOffset: number) => (await fetchOne(client, 't', { fetchOffset })).errorCode
    expect(await errorAt(3)).toBe(ERROR_CODES.CORRUPT_MESSAGE)
    for (const offset of [0, 2, 4, 9, 11]) expect(await errorAt(offset)).toBe(0)
    // A fetch of earlier records stops at the corrupt batch.
    const { records } = await fetchOne(client, 't', { fetchOffset: 2 })
    expect((records as Buffer).length).toBe(broker.fileSystem.peek(PATH).length / 10)
  })

  test.each([
    ['length', 9],
    ['base offset', 3],
  ])('R-6: in the %s of a batch affects only that batch', async (_field, byte) => {
    const { logged, client } = await corruptAndScrub(5, byte)
    expect(logged.map(({ firstOffset, lastOffset }) => [firstOffset, lastOffset])).toEqual([[5, 5]])
    expect((await fetchOne(client, 't', { fetchOffset: 6 })).errorCode).toBe(0)
  })
})
