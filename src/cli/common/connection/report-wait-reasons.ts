import { PeriodicTask } from '../../../base/timing.ts'
import type { StallTracker } from '../../../kafka-client/connection/stall-tracker.ts'
import type { Io } from '../io/io.ts'
import { formatJson } from '../io/json-output.ts'

const POLL_INTERVAL_MS = 250
/** Waits shorter than this are not reported, because an ordinary leader change can cause them. */
const REPORT_DELAY_MS = 1_500

/**
 * Prints on stderr why a command is waiting for the cluster. Each reason appears once, within two seconds,
 * and "resumed" appears when the wait ends. Returns a function that stops the reporting.
 */
export function reportWaitReasons(io: Io, json: boolean, waitReasons: StallTracker): () => void {
  const { environment } = io
  const reported = new Set<string>()
  let hasReported = false
  const printReason = (text: string): void =>
    io.log(json ? formatJson({ waiting: text }) : `waiting: ${text}`)
  const poll = (): void => {
    const reason = waitReasons.oldest
    if (reason === null && hasReported) {
      hasReported = false
      reported.clear()
      io.log(json ? formatJson({ waiting: null }) : 'resumed')
    } else if (reason !== null && environment.monotonicMs() - reason.sinceMs >= REPORT_DELAY_MS) {
      hasReported = true
      if (!reported.has(reason.text)) printReason(reason.text)
      reported.add(reason.text)
    }
  }
  const task = new PeriodicTask(environment, POLL_INTERVAL_MS, poll).start()
  return () => task.close()
}
