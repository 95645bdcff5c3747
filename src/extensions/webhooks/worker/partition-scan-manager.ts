import type { PartitionId } from '../../../state-machine/service/service-machine.ts'
import type { PartitionProgress } from './partition-progress.ts'
import { PartitionScan, type PartitionScanDependencies } from './partition-scan.ts'

/**
 * Manages the readers of one partition: a scan that all caught-up webhooks share, and a dedicated scan for
 * each lagging webhook or replay.
 */
export class PartitionScanManager {
  readonly sharedScan: PartitionScan
  readonly #dependencies: PartitionScanDependencies
  readonly #dedicatedScans = new Set<PartitionScan>()
  /** The position of the shared scan in the latest progress command that included it. */
  committedOffset: number

  constructor(dependencies: PartitionScanDependencies, source: PartitionId, topic: string, position: number) {
    this.#dependencies = dependencies
    this.committedOffset = position
    this.sharedScan = new PartitionScan(dependencies, source, topic, position, null, (progress) =>
      this.#detach(progress),
    )
  }

  /** Starts reading for a webhook at its position, on the shared scan if possible. */
  startReading(progress: PartitionProgress): void {
    if (progress.endOffset !== null) this.#startDedicatedScan(progress, null)
    else if (!progress.isDetached && progress.position >= this.sharedScan.firstPosition)
      this.sharedScan.join(progress)
    else if (
      progress.position === this.sharedScan.position ||
      (this.sharedScan.isIdle && progress.position > this.sharedScan.position)
    ) {
      progress.setDetached(false)
      this.#dependencies.onPositionChanged(progress)
      this.sharedScan.join(progress)
    } else this.#detach(progress)
  }

  /** Stops reading for a paused webhook. Detaches it from the shared offset, so that it skips no records. */
  stopReading(progress: PartitionProgress): void {
    progress.scan?.leave(progress)
    if (progress.endOffset !== null) return
    progress.setDetached(true)
    this.#dependencies.onPositionChanged(progress)
  }

  close(): void {
    this.sharedScan.close()
    for (const scan of this.#dedicatedScans) scan.close()
  }

  #detach(progress: PartitionProgress): void {
    progress.setDetached(true)
    this.#dependencies.onPositionChanged(progress)
    this.#startDedicatedScan(progress, this.sharedScan)
  }

  #startDedicatedScan(progress: PartitionProgress, sharedScan: PartitionScan | null): void {
    const { source, topic } = this.sharedScan
    for (const scan of this.#dedicatedScans) if (scan.isIdle) this.#dedicatedScans.delete(scan)
    const scan = new PartitionScan(this.#dependencies, source, topic, progress.position, sharedScan, () => {})
    this.#dedicatedScans.add(scan)
    scan.join(progress)
  }
}
