import assert from 'node:assert/strict'
import { MemoryFileSystem } from '../../../../src/storage/files/memory-file-system.ts'
import { diskSlots } from '../../../support/fakes/open-file-limit.ts'
import { append, openDirectory, readBytes, startTerm, TOPIC_ID } from '../../../support/fixtures/storage.ts'
import { type Trial, variation } from './fault-scenario.ts'

const LOGS = 12

/** Checks that logs can be written, read and recovered with fewer file descriptors than logs. */
export const descriptors: Trial = {
  name: 'file descriptor exhaustion',
  async run() {
    for (const count of [1, 2, 5])
      await variation(`${count} descriptors`, async () => {
        const slots = diskSlots(count)
        let disk = new MemoryFileSystem()
        for (let start = 1; start <= 2; start++) {
          const directory = await openDirectory(disk, { fileSlots: slots, config: { segmentBytesMax: 400 } })
          for (let partition = 0; partition < LOGS; partition++) {
            const log =
              directory.get('t', partition) ??
              (await directory.createPartition({
                topic: 't',
                topicId: TOPIC_ID,
                partition,
                replicaId: '1',
                voters: ['1'],
              }))
            await directory.journal.durable(startTerm(log, log.replica.hardState.term + 1))
            for (let batch = 0; batch < 8; batch++) append(log, { valueBytes: 100 })
            await log.flushAll()
            for (let offset = 0; offset < 8 * start; offset++) await readBytes(log, offset)
          }
          assert.equal(directory.failure, null)
          await directory.close()
          disk = disk.kill()
        }
        assert.equal(slots.peak, count, `peak usage was ${slots.peak} of ${count} descriptors`)
        assert.equal(slots.taken, 0)
      })
    return 3
  },
}
