import { ManualEnvironment } from '../../../../src/base/environment.ts'
import { sized } from '../../../support/runtime/test-size.ts'
// Preload the module that a broker imports lazily to host services. Loading takes real time, during which the
// simulated clock would run ahead.
import '../../../../src/broker/service-host/hosted-services.ts'
import type { BuiltInService } from '../../../../src/state-machine/service/define-service.ts'
import type { DiskFault, MemoryFileSystem } from '../../../../src/storage/files/memory-file-system.ts'
import { MemoryBroker } from '../../../support/brokers/memory-broker.ts'
import type { WireClient } from '../../../support/clients/wire-client.ts'
import { advanceUntilSettled, until } from '../../../support/runtime/wait.ts'
import { failOnUncaught, variation } from './fault-scenario.ts'

/** The number of operations to fail, one per run, for each fault and failure mode. */
const SAMPLE_COUNT = sized(3, 8)
const FAULTS: readonly DiskFault[] = ['io', 'no-space', 'short']
const FAILURE_MODES = ['crash', 'kill'] as const

/** The index of a disk operation and the fault to inject into it. */
interface FailingOperation {
  readonly failing: number
  readonly fault: DiskFault
}

/** A broker that hosts one service, with a manual clock and a disk that can fail once. */
export class ServiceHarness {
  readonly environment = new ManualEnvironment({ wallMs: Date.now() })
  broker!: MemoryBroker
  /** The wall-clock time of the injected fault, or null if none has occurred. */
  failedMs: number | null = null
  #firstOperation = 0

  /** Starts a broker that hosts `service`. Uses an empty disk by default. */
  async start(service: BuiltInService, fileSystem?: MemoryFileSystem): Promise<WireClient> {
    const disk = fileSystem === undefined ? {} : { fileSystem }
    const options = { environment: this.environment, services: [service], ...disk }
    this.broker = await this.settled(MemoryBroker.start({}, options))
    return this.broker.connect()
  }

  settled<T>(promise: Promise<T>): Promise<T> {
    return advanceUntilSettled(this.environment, promise, { stepMs: 5, turnsMax: 50_000 })
  }

  /** Advances the clock while letting disk operations complete. */
  async advance(ms: number): Promise<void> {
    const { environment } = this
    const endMs = environment.wallMs() + ms
    await until(() => environment.wallMs() >= endMs, { environment, stepMs: 20 })
  }

  /** Schedules a fault, counting disk operations from now. Pass null to only count. */
  startFaultInjection(disk: FailingOperation | null): void {
    const { fileSystem } = this.broker
    this.#firstOperation = fileSystem.operationCount
    const failing = disk === null ? -1 : this.#firstOperation + disk.failing
    fileSystem.onOperation = ({ index, kind }) => {
      if (disk === null || index !== failing) return null
      this.failedMs = this.environment.wallMs()
      return disk.fault === 'no-space' && kind !== 'write' ? 'io' : disk.fault
    }
  }

  /** Returns the number of disk operations since `startFaultInjection`. */
  stopFaultInjection(): number {
    const { fileSystem } = this.broker
    fileSystem.onOperation = null
    return fileSystem.operationCount - this.#firstOperation
  }
}

/** A completed workload during which at most one disk operation failed. */
interface FaultRun {
  /** The number of disk operations in the workload. */
  readonly operationCount: number
  /** Crashes or kills the broker, restarts it from disk, and throws if the recovered state is wrong. */
  checkAfter(failureMode: (typeof FAILURE_MODES)[number]): Promise<void>
}

/**
 * Runs a workload without faults, then repeatedly with one failing operation each. Returns the number of runs
 * with a fault.
 */
export async function failOnce(
  random: () => number,
  run: (disk: FailingOperation | null) => Promise<FaultRun>,
): Promise<number> {
  const { operationCount } = await run(null)
  let count = 0
  for (const fault of FAULTS)
    for (const failureMode of FAILURE_MODES)
      for (let part = 0; part < SAMPLE_COUNT; part++) {
        const failing = Math.floor(((part + random()) / SAMPLE_COUNT) * operationCount)
        await variation(`fault ${fault} at operation ${failing}, then ${failureMode}`, () =>
          failOnUncaught(async () => (await run({ failing, fault })).checkAfter(failureMode)),
        )
        count++
      }
  return count
}
