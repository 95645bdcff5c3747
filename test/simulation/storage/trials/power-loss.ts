import { MemoryFileSystem } from '../../../../src/storage/files/memory-file-system.ts'
import { type Trial, variation } from './fault-scenario.ts'
import { LogModel } from './log-model.ts'

const RUNS = 12

/**
 * Cuts power after the kernel has written back random parts of the unsynced data. Reads and timestamp lookups
 * must work even if an index and its segment were written back to different points.
 */
export const powerLoss: Trial = {
  name: 'power loss after partial writeback',
  async run(random) {
    for (let run = 0; run < RUNS; run++)
      await variation(`run ${run}`, async () => {
        const model = new LogModel()
        const disk = new MemoryFileSystem()
        const { directory, log, producers } = await model.openAsLeader(disk)
        for (let step = 0; step < 12; step++) {
          await model.write(log, producers, 1 + Math.floor(random() * 15))
          if (random() < 0.5) await log.checkpoint()
          disk.writeBack(random)
        }
        directory.journal.writeClaims()
        await directory.journal.durable(directory.journal.lastLsn)
        const reopened = await model.open(disk.crash(random))
        await model.checkReads(reopened.log!, false)
        await model.checkTimes(reopened.log!)
      })
    return RUNS
  },
}
