import { spawnSync } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { packageRoot } from '../../../support/runtime/package-root.ts'
import { type PowerLoss, undoUnsynced } from './undo-log.ts'

/** Simulates power failures by undoing a broker's unsynced file changes. */
export interface PowerFailures {
  /** The environment variables that enable recording of a broker's file changes. */
  environmentOf(broker: number): Readonly<Record<string, string>>
  /** Discards the unsynced changes of a killed broker. Returns the number of changes. */
  discardUnsynced(broker: number, loss: PowerLoss): number
}

/**
 * Compiles the LD_PRELOAD library that records file changes. Returns null if gcc is unavailable. The library
 * ignores fsync for paths that contain `ignoreSyncFor`.
 */
export function preparePower(
  directory: string,
  dataOf: (broker: number) => string,
  ignoreSyncFor: string | null,
): PowerFailures | null {
  const library = join(directory, 'undo-recorder.so')
  const source = join(packageRoot, 'test/process/chaos/power/undo-recorder.c')
  const options = ['-shared', '-fPIC', '-O2', '-D_LARGEFILE64_SOURCE', '-o', library, source, '-ldl']
  if (spawnSync('gcc', options, { stdio: 'inherit' }).status !== 0) return null
  const undoOf = (broker: number): string => join(directory, `undo-${broker}`)
  return {
    environmentOf(broker) {
      mkdirSync(undoOf(broker), { recursive: true })
      return {
        LD_PRELOAD: library,
        UNDO_ROOT: dataOf(broker),
        UNDO_DIRECTORY: undoOf(broker),
        UV_USE_IO_URING: '0',
        ...(ignoreSyncFor !== null && { UNDO_CARELESS_FOR: ignoreSyncFor }),
      }
    },
    discardUnsynced: (broker, loss) => undoUnsynced(undoOf(broker), loss),
  }
}
