import assert from 'node:assert/strict'
import { ManualEnvironment } from '../../../src/base/environment.ts'
import {
  type DiskFault,
  type DiskOperationKind,
  MemoryFileSystem,
} from '../../../src/storage/files/memory-file-system.ts'
import { StorageError } from '../../../src/storage/files/storage-error.ts'
import { KeyStreamMonitor } from '../../support/fakes/key-stream-monitor.ts'
import { checkDurability, ExpectedState, type StorageRun } from './durability-checker.ts'
import { runWorkload, type Step } from './workload.ts'

/** How a run ends: `crash` is a power loss that drops unsynced data, and `kill` ends only the process. */
type FailureMode = 'crash' | 'kill'

export const FAULTS: readonly DiskFault[] = ['io', 'no-space', 'no-descriptors', 'short']
/** The operations that each fault applies to. `io` applies to all. */
const AFFECTED_OPERATIONS: { readonly [Fault in DiskFault]?: readonly DiskOperationKind[] } = {
  'no-space': ['write'],
  'no-descriptors': ['open', 'sync-directory'],
  short: ['write'],
}
export const FAILURE_MODES: readonly FailureMode[] = ['crash', 'kill']

export function createRun(): StorageRun {
  return {
    fileSystem: new MemoryFileSystem(),
    environment: new ManualEnvironment(),
    expected: new ExpectedState(),
  }
}

/**
 * Runs a workload and injects `fault` into disk operation number `failing`, if it applies to that kind.
 * Returns the kinds of all operations.
 */
export async function runWithFault(
  run: StorageRun,
  steps: readonly Step[],
  failing: number,
  fault: DiskFault,
): Promise<DiskOperationKind[]> {
  const kinds: DiskOperationKind[] = []
  run.fileSystem.onOperation = ({ index, kind }) => {
    kinds[index] = kind
    return index === failing && affects(fault, kind) ? fault : null
  }
  try {
    await runWorkload(run, steps)
  } catch (error) {
    if (!(error instanceof StorageError)) throw error
  }
  run.fileSystem.onOperation = null
  return kinds
}

function affects(fault: DiskFault, kind: DiskOperationKind): boolean {
  return AFFECTED_OPERATIONS[fault]?.includes(kind) ?? true
}

/**
 * Runs a workload without faults, then once for each disk operation that the fault applies to, failing that
 * operation. Recovers twice after each run, to check that recovery's own writes are durable. Returns the
 * number of injected faults.
 */
export async function sweep(
  steps: readonly Step[],
  fault: DiskFault,
  failureMode: FailureMode,
  isEncrypted = false,
): Promise<number> {
  const attempt = async (failing: number): Promise<DiskOperationKind[]> => {
    try {
      const run = { ...createRun(), keyStreams: isEncrypted ? new KeyStreamMonitor() : undefined }
      const kinds = await runWithFault(run, steps, failing, fault)
      let next = run.fileSystem[failureMode]()
      await checkDurability(run, next)
      next = next[failureMode]()
      await checkDurability(run, next)
      return kinds
    } catch (error) {
      throw new Error(`fault ${fault} at operation ${failing}, then ${failureMode}`, { cause: error })
    }
  }
  const kinds = await attempt(Number.POSITIVE_INFINITY)
  let faultCount = 0
  for (const [failing, kind] of kinds.entries()) {
    if (!affects(fault, kind)) continue
    const repeatedKinds = await attempt(failing)
    assert.equal(repeatedKinds[failing], kind, `operation ${failing} differs between runs`)
    faultCount++
  }
  return faultCount
}
