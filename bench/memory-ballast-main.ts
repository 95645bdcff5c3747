import { readFileSync } from 'node:fs'
import { createInterface } from 'node:readline'

/**
 * Spacing of the memory chunks that stay allocated. It is half a huge page, so that no gap contains a whole
 * huge page.
 */
const HOLE_BYTES = 1024 * 1024
/** Memory left unallocated. This exceeds the reserve that the kernel keeps free. */
const FREE_BYTES = 400 * 1024 * 1024

/**
 * Child process of memory-ballast.ts. For each line on stdin, it allocates all available memory and retains this
 * much.
 */
const keptBytes = Number(process.argv[2])
let kept: Buffer[] = []

for await (const _ of createInterface({ input: process.stdin })) {
  reallocate()
  collectGarbage()
  console.log('held')
}

/** Touches all free pages, then frees them except for small, evenly spaced chunks. */
function reallocate(): void {
  const freeBytes = availableBytes() - FREE_BYTES
  const leftBytes = kept.length === 0 ? freeBytes - keptBytes : freeBytes
  const pairs = Math.floor(leftBytes / HOLE_BYTES)
  if (pairs <= 0) throw new Error(`not enough free memory to hold ${keptBytes} bytes`)
  const chunkBytes = Math.floor(keptBytes / pairs)
  const holeBytes = kept.length === 0 ? HOLE_BYTES : HOLE_BYTES - chunkBytes
  const chunks: Buffer[] = []
  const holes: Buffer[] = []
  for (let pair = 0; pair < pairs; pair++) {
    chunks.push(Buffer.allocUnsafeSlow(chunkBytes).fill(1))
    holes.push(Buffer.allocUnsafeSlow(holeBytes).fill(1))
  }
  kept = chunks
  holes.length = 0
}

/** Collects twice: the first pass finds the garbage, and the second waits until it is freed. */
function collectGarbage(): void {
  global.gc?.()
  global.gc?.()
}

/** Returns the available memory, including reclaimable page cache. */
function availableBytes(): number {
  const found = /^MemAvailable:\s+(\d+) kB/m.exec(readFileSync('/proc/meminfo', 'utf8'))
  return Number(found?.[1] ?? 0) * 1024
}
