import { readdirSync, readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { DescriptorBudget } from '../../base/descriptor-budget.ts'
import { tryOrNull } from '../../base/errors.ts'

/**
 * An estimate of the file descriptors that Node itself has open: streams, pollers and pipes between threads.
 */
const OPEN_DESCRIPTORS_ESTIMATE = 32
/** File descriptors reserved for short-lived use by Node and libraries. A worker thread needs five. */
const RESERVED_DESCRIPTORS = 24
/** The smallest file descriptor budget with which a broker can work. */
const CAPACITY_MIN = 16

let budget: DescriptorBudget | null = null
let getdtablesize: (() => number) | null = null

/**
 * Returns a process's limit on open files and sockets, or Infinity if the operating system does not report
 * it.
 */
export function openFilesMax(processId: number | 'self' = 'self'): number {
  try {
    const limit = /^Max open files\s+(\d+)/m.exec(readFileSync(`/proc/${processId}/limits`, 'latin1'))?.[1]
    return limit === undefined ? Number.POSITIVE_INFINITY : Number(limit)
  } catch {
    getdtablesize ??= tryOrNull(bindGetdtablesize)
    return getdtablesize?.() ?? Number.POSITIVE_INFINITY
  }
}

/** On macOS, getdtablesize(2) also applies `kern.maxfilesperproc`, which can be far below `ulimit -n`. */
function bindGetdtablesize(): () => number {
  const koffi = createRequire(import.meta.url)('koffi') as typeof import('koffi')
  return koffi.load(null).func('int getdtablesize()')
}

/**
 * Returns the file descriptor budget shared by all brokers in this process: the process limit, minus a
 * reserve and the descriptors open at the first call.
 */
export function processDescriptorBudget(): DescriptorBudget {
  budget ??= DescriptorBudget.withDefaultShares(
    Math.max(CAPACITY_MIN, openFilesMax() - countOpenDescriptors() - RESERVED_DESCRIPTORS),
  )
  return budget
}

function countOpenDescriptors(): number {
  return tryOrNull(() => readdirSync('/dev/fd').length) ?? OPEN_DESCRIPTORS_ESTIMATE
}
