import { createRequire } from 'node:module'
import { totalmem } from 'node:os'
import { getHeapStatistics, setFlagsFromString } from 'node:v8'
import { BufferPool, TRIM_INTERVAL_MS } from '../../base/buffer-pool.ts'
import type { Environment } from '../../base/environment.ts'
import { tryOrNull } from '../../base/errors.ts'
import { PeriodicTask } from '../../base/timing.ts'

/** A smaller process has too little free memory to justify loading the binding. */
const TRIMMED_RSS_BYTES_MIN = 128 * 1024 * 1024
/** The used size includes garbage, so a heap of 80 MB must still count as small when it has tripled. */
const SMALL_HEAP_BYTES_MAX = 256 * 1024 * 1024
const GROWTH_PERCENT_MAX = 200

/** The rest of a machine is for garbage, buffers and the page cache. */
const SERVICE_MEMORY_SHARE = 1 / 4
/** Most service state is on the heap, whose limit V8 fixes before a program starts. A full heap ends the process. */
const SERVICE_HEAP_SHARE = 3 / 4

let mallocTrim: (() => Promise<unknown>) | null | undefined

/** Returns the settings of one of a machine's broker processes that depend on its memory. */
export function memorySettings(processCount: number): { serviceMemoryBytes: number; heapBytesMax: number } {
  return {
    serviceMemoryBytes: defaultServiceMemoryBytes(processCount),
    heapBytesMax: getHeapStatistics().heap_size_limit,
  }
}

/** Returns the default of `service.memory.bytes` for one of a machine's broker processes. */
export function defaultServiceMemoryBytes(
  processCount: number,
  memoryBytes = Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY),
  heapBytes = getHeapStatistics().heap_size_limit,
): number {
  return Math.floor(
    Math.min((memoryBytes * SERVICE_MEMORY_SHARE) / processCount, heapBytes * SERVICE_HEAP_SHARE),
  )
}

/**
 * Configures the memory management of a process that runs brokers, so that a burst of load has no lasting effect.
 * Call this once, after startup, because a changed V8 flag invalidates the code cache of Node.js.
 */
export function manageProcessMemory(environment: Environment): void {
  // Once requests have queued up, V8 would allocate their objects directly in the old generation, and every later
  // request would survive until a full collection.
  setFlagsFromString('--no-allocation-site-pretenuring')
  new PeriodicTask(environment, TRIM_INTERVAL_MS, trimMemory).start()
  setHeapGrowth()
  new PeriodicTask(environment, TRIM_INTERVAL_MS, setHeapGrowth).start()
}

/**
 * Lets a small heap triple between full collections, by at most 256 MiB. V8 would start one after every 8 MB, including buffers. At 5 MB/s, their
 * marking then delays 3 % of the requests, and triples the p99 latency. A percentage of 0 restores V8's own rule.
 */
function setHeapGrowth(): void {
  const share = getHeapStatistics().used_heap_size / SMALL_HEAP_BYTES_MAX
  const percent = share < 1 ? Math.min(GROWTH_PERCENT_MAX, Math.round(100 / share)) : 0
  setFlagsFromString(`--heap-growing-percent=${percent}`)
}

/** Drops unused pooled buffers, and returns the free pages of the C allocator to the operating system. */
export async function trimMemory(): Promise<void> {
  BufferPool.trimAll()
  // Reading the resident size needs a file descriptor.
  if ((tryOrNull(() => process.memoryUsage.rss()) ?? 0) < TRIMMED_RSS_BYTES_MIN) return
  if (mallocTrim === undefined) mallocTrim = tryOrNull(bindMallocTrim)
  // koffi rejects a call if too many are in progress. The next interval tries again.
  await mallocTrim?.().catch(() => {})
}

/**
 * Binds malloc_trim(3), to run in the thread pool. Without it, glibc keeps all free pages below the highest
 * allocation of an arena. Throws with another C library.
 */
function bindMallocTrim(): () => Promise<unknown> {
  const koffi = createRequire(import.meta.url)('koffi') as typeof import('koffi')
  const trim = koffi.load(null).func('int malloc_trim(size_t pad)')
  return () => new Promise((resolve) => trim.async(0, resolve))
}
