import type { Environment } from '../../../src/base/environment.ts'
import type { TimerQueueFactory } from '../../../src/state-machine/service/host/service-instance.ts'
import type { TimerQueueHandle } from '../../../src/state-machine/timers/timer-queue.ts'

const RETRY_MS = 100

/** Minimal timer queues that set one environment timer per entry, and fire all due entries together. */
export function simpleTimerQueues(environment: Environment): TimerQueueFactory {
  return {
    open({ onDue }): TimerQueueHandle {
      const dueMs = new Map<number, number>()
      let state: 'loading' | 'open' | 'closed' = 'loading'
      const fire = (): void => {
        const ids = [...dueMs].filter(([, atMs]) => atMs <= environment.wallMs()).map(([id]) => id)
        if (state === 'closed' || ids.length === 0) return
        if (onDue(ids)) for (const id of ids) dueMs.delete(id)
        else environment.setTimer(RETRY_MS, fire)
      }
      const wait = (atMs: number) => environment.setTimer(atMs - environment.wallMs(), fire)
      return {
        get pending() {
          return dueMs.size
        },
        add(atMs, id) {
          dueMs.set(id, atMs)
          if (state === 'open') wait(atMs)
        },
        start() {
          state = 'open'
          for (const atMs of dueMs.values()) wait(atMs)
        },
        close() {
          state = 'closed'
        },
      }
    },
  }
}
