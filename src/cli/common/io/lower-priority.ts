import { readdirSync } from 'node:fs'
import { constants, setPriority } from 'node:os'

/**
 * Sets this process to the lowest CPU priority (nice 19). On Linux, priority is per thread and the file I/O
 * threads already exist, so each thread is changed too.
 */
export function lowerPriority(): void {
  setPriority(constants.priority.PRIORITY_LOW)
  try {
    for (const thread of readdirSync('/proc/self/task'))
      setPriority(Number(thread), constants.priority.PRIORITY_LOW)
  } catch {
    // Systems without /proc/self/task apply the priority to the whole process.
  }
}
