import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { tryOrNull } from '../src/base/errors.ts'

/** Linux's USER_HZ, which is 100 on every platform that Node supports. */
const TICKS_PER_SECOND = 100

/** CPU time that a process and its threads have used, user and system, in seconds. */
export function cpuSeconds(pid: number): number {
  const fields = statFields(pid)
  return (Number(fields[11]) + Number(fields[12])) / TICKS_PER_SECOND
}

/** Like `cpuSeconds`, but includes the process's children, also those that have ended. */
export function cpuSecondsWithChildren(pid: number): number {
  let ticks = 0
  for (const other of readdirSync('/proc').map(Number)) {
    const fields = tryOrNull(() => statFields(other)) ?? []
    if (other === pid || Number(fields[1]) === pid)
      for (const field of fields.slice(11, 15)) ticks += Number(field)
  }
  return ticks / TICKS_PER_SECOND
}

/** Returns the ticks of all cores since boot. A core that waits for a disk counts as idle. */
export function machineTicks(): { readonly idle: number; readonly total: number } {
  // The fields are user, nice, system, idle, iowait, irq, softirq and steal.
  const ticks = readFileSync('/proc/stat', 'utf8').split(/\s+/, 9).slice(1).map(Number)
  return { idle: ticks[3]! + ticks[4]!, total: ticks.reduce((sum, count) => sum + count) }
}

/** Returns the fields of /proc/PID/stat that follow the program's name. */
function statFields(pid: number): string[] {
  const stat = readFileSync(`/proc/${pid}/stat`, 'utf8')
  return stat.slice(stat.lastIndexOf(')') + 2).split(' ')
}

/** Returns the resident set size of a process, including pages shared with the page cache. */
export function residentBytes(pid: number): number {
  const status = readFileSync(`/proc/${pid}/status`, 'utf8')
  const match = /^VmRSS:\s+(\d+) kB/m.exec(status)
  return Number(match?.[1] ?? Number.NaN) * 1024
}

/**
 * Returns the CPU seconds used by a process's live threads, or NaN if the kernel has no schedstat. More
 * precise than `cpuSeconds`, which counts 10 ms ticks.
 */
export function threadSeconds(pid: number): number {
  let nanoseconds = 0
  for (const thread of readdirSync(`/proc/${pid}/task`)) {
    const path = `/proc/${pid}/task/${thread}/schedstat`
    nanoseconds += existsSync(path) ? Number(readFileSync(path, 'utf8').split(' ', 1)[0]) : Number.NaN
  }
  return nanoseconds / 1e9
}

/** Returns the CPU seconds used by a process's main thread, which in Node.js runs the event loop. */
export function eventLoopSeconds(pid: number): number {
  return Number(readFileSync(`/proc/${pid}/task/${pid}/schedstat`, 'utf8').split(' ', 1)[0]) / 1e9
}

/** Returns the CPU seconds used by the JIT compiler threads of a JVM, or 0 for another process. */
export function compilerSeconds(pid: number): number {
  let seconds = 0
  for (const thread of readdirSync(`/proc/${pid}/task`)) {
    // A thread may end at any time.
    const read = (name: string) =>
      tryOrNull(() => readFileSync(`/proc/${pid}/task/${thread}/${name}`, 'utf8')) ?? '0'
    if (/^C[12] Compiler/.test(read('comm'))) seconds += Number.parseInt(read('schedstat'), 10) / 1e9
  }
  return seconds
}
