import { readdirSync } from 'node:fs'
import { constants, setPriority } from 'node:os'

/**
 * Gives this process the least share of a processor that others want (nice 19). On Linux each thread has a priority of its own, and those
 * that write files are there before any command begins.
 */
export function yieldToOthers(): void {
  setPriority(constants.priority.PRIORITY_LOW)
  try {
    for (const thread of readdirSync('/proc/self/task'))
      setPriority(Number(thread), constants.priority.PRIORITY_LOW)
  } catch {
    // There is no such directory where a priority is that of the whole process.
  }
}
