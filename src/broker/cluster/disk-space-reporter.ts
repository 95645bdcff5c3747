import type { Environment, Timer } from '../../base/environment.ts'
import type { DirectoryHealth } from '../../storage/files/directory-health.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'

const POLL_INTERVAL_MS = 1000

/**
 * Reports to the controller when local disk space becomes low and when it recovers. New replicas are placed
 * on other brokers in between. Returns a function that stops the reporting.
 */
export function startDiskSpaceReporter(
  health: DirectoryHealth,
  metadata: MetadataNode,
  environment: Environment,
): () => void {
  let timer: Timer
  const check = async (): Promise<void> => {
    const { brokers, nodeId } = metadata.image
    const isDiskLow = health.spaceLevel !== 'normal'
    const isReported = (brokers.get(nodeId)?.isDiskLow ?? false) === isDiskLow
    if (!isReported && brokers.size > 1) await metadata.reportDiskSpace(isDiskLow)
  }
  let isStopped = false
  const scheduleCheck = (): void => {
    timer = environment.setTimer(POLL_INTERVAL_MS, () => {
      void check().then(() => {
        if (!isStopped) scheduleCheck()
      })
    })
  }
  scheduleCheck()
  return () => {
    isStopped = true
    timer.cancel()
  }
}
