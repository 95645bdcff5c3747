import assert from 'node:assert/strict'
import { MemoryFileSystem } from '../../../../src/storage/files/memory-file-system.ts'
import type { Trial } from './fault-scenario.ts'
import { LogModel } from './log-model.ts'

const STARTS = 40

/**
 * Checks that repeated restarts do not accumulate term marks, the entries that record the start of each Raft
 * term.
 */
export const manyRestarts: Trial = {
  name: 'repeated restarts',
  async run() {
    const model = new LogModel()
    let disk = new MemoryFileSystem()
    for (let start = 0; start < STARTS; start++) {
      const { directory, log, producers } = await model.openAsLeader(disk)
      if (start === 0) await model.write(log, producers, 5)
      assert(log.marks.count <= 3, `${log.marks.count} marks after ${start + 1} starts`)
      if (start % 2 === 0) await directory.close()
      disk = disk.kill()
    }
    return STARTS
  },
}
