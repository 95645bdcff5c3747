import { MemoryFileSystem } from '../../../../src/storage/files/memory-file-system.ts'
import { StorageError } from '../../../../src/storage/files/storage-error.ts'
import { type Trial, variation } from './fault-scenario.ts'
import { LogModel } from './log-model.ts'

/** Checks that read errors during one startup lose no data if the disk works at the next. */
export const unreadable: Trial = {
  name: 'read errors during startup',
  async run() {
    for (let failing = 0; ; failing++) {
      const isReached = await variation(`read ${failing}`, () => startWithReadErrors(failing))
      if (!isReached) return failing
    }
  },
}

async function startWithReadErrors(failing: number): Promise<boolean> {
  const model = new LogModel()
  let disk = new MemoryFileSystem()
  const { log, producers } = await model.openAsLeader(disk)
  await model.write(log, producers, 40)
  disk = disk.kill()
  let reads = 0
  disk.onOperation = ({ kind, path }) => {
    if (kind !== 'read' || !path.endsWith('.log')) return null
    return reads++ >= failing ? 'io' : null
  }
  await model.open(disk).catch((error: unknown) => {
    if (!(error instanceof StorageError)) throw error
  })
  disk = disk.kill()
  const reopened = await model.open(disk)
  await model.checkReads(reopened.log!, false)
  return reads > failing
}
