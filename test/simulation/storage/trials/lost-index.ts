import { MemoryFileSystem } from '../../../../src/storage/files/memory-file-system.ts'
import { type Trial, variation } from './fault-scenario.ts'
import { LogModel } from './log-model.ts'

const INTERLEAVINGS = 60

/** Checks that a second reader gets the right record at any point while a missing index is rebuilt. */
export const lostIndex: Trial = {
  name: 'reads during an index rebuild',
  async run() {
    const model = new LogModel({ config: { segmentBytesMax: 200_000, indexIntervalBytes: 1000 } })
    let disk = new MemoryFileSystem()
    const { directory, log, producers } = await model.openAsLeader(disk)
    await model.write(log, producers, 3000)
    await directory.close()
    disk = disk.kill()
    for (let delaySteps = 0; delaySteps < INTERLEAVINGS; delaySteps++)
      await variation(`after ${delaySteps} steps`, async () => {
        await disk.unlink('/data/t-0/00000000000000000000.index')
        const reopened = await model.open(disk)
        const first = reopened.log!.read(0, 1, reopened.log!.endOffset, true)
        for (let step = 0; step < delaySteps; step++) await Promise.resolve()
        await model.checkRead(reopened.log!, 900)
        const read = await first
        if ('source' in read) for (const part of read.source.parts) if (!Buffer.isBuffer(part)) part.release()
        await reopened.directory.close()
      })
    return INTERLEAVINGS
  },
}
