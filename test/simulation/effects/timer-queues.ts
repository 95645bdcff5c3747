import type { Environment } from '../../../src/base/environment.ts'
import type { TimerQueueFactory } from '../../../src/state-machine/service/host/service-instance.ts'
import type { TimerQueueHandle } from '../../../src/state-machine/timers/timer-queue.ts'

const RETRY_MS = 100

/** Minimal timer queues that set one environment timer per entry. */
export function simpleTimerQueues(environment: Environment): TimerQueueFactory {
  return {
    open({ onDue }): TimerQueueHandle {
      const dueMs = new Map<number, number>()
      let state: 'loading' | 'open' | 'closed' = 'loading'
      const wait = (id: number, delayMs: number) =>
        environment.setTimer(delayMs, () => {
          if (state !== 'closed' && !onDue([id])) wait(id, RETRY_MS)
        })
      return {
        get pending() {
          return dueMs.size
        },
        add(atMs, id) {
          if (state === 'loading') dueMs.set(id, atMs)
          else if (state === 'open') wait(id, atMs - environment.wallMs())
        },
        start() {
          state = 'open'
          for (const [id, atMs] of dueMs) wait(id, atMs - environment.wallMs())
          dueMs.clear()
        },
        close() {
          state = 'closed'
        },
      }
    },
  }
}
