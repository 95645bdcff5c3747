import { Child } from '../test/support/runtime/child-process.ts'
import { builtFile } from '../test/support/runtime/package-root.ts'

const ALLOCATION_TIMEOUT_MS = 300_000
const GIB = 1024 ** 3
const MAPPED_BYTES_MIN = 128 * 1024

let holder: Child | null = null

/**
 * Occupies `gibibytes` of memory in scattered chunks until `end` is called.
 *
 * Some VMs return free huge pages to the host. Touching such a page again costs several times as much as the
 * broker's own work on it. Keeping part of every huge page in use stops the VM from returning it.
 */
export async function holdMemory(gibibytes: number): Promise<{ end(): Promise<void> }> {
  if (gibibytes > 0) {
    const program = builtFile('bench/memory-ballast-main.js')
    // Give each chunk its own mmap region, so that freeing the chunk unmaps it.
    const environment = { MALLOC_MMAP_THRESHOLD_: String(MAPPED_BYTES_MIN) }
    holder = new Child(process.execPath, ['--expose-gc', program, String(gibibytes * GIB)], { environment })
  }
  await renewHeldMemory()
  return {
    async end() {
      await holder?.kill('SIGKILL')
      holder = null
    },
  }
}

/** Reallocates the held memory, if any, to break up the large free regions that deleted files leave. */
export async function renewHeldMemory(): Promise<void> {
  if (holder === null) return
  holder.writeLine('hold')
  await holder.nextLine(ALLOCATION_TIMEOUT_MS)
}
