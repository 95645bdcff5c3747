import { existsSync } from 'node:fs'
import { readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { builtFile } from '../runtime/package-root.ts'
import { sleep } from '../runtime/wait.ts'

/** The resources that a broker process uses. */
export interface ProcessUsage {
  /** The resident set before the probe's garbage collection. */
  readonly rssBytes: number
  /** The heap after garbage collection, without compiled code. */
  readonly heapBytes: number
  /** The memory of all buffers after garbage collection. */
  readonly bufferBytes: number
  readonly descriptors: number
  /** The CPU time since the process started. */
  readonly cpuMs: number
}

const POLL_MS = 20

const usageFile = (directory: string, id: number): string => join(directory, `usage-${id}.json`)

/** The environment variables that a broker needs for `probeUsage`. */
export function probeEnvironment(directory: string, id: number): Record<string, string> {
  const probe = pathToFileURL(builtFile('test/support/brokers/usage-probe-main.js'))
  return {
    NODE_OPTIONS: `--import ${probe.href}`,
    // `--import` starts libuv's thread pool before the launcher can set its size.
    UV_THREADPOOL_SIZE: '16',
    MILLRACE_TEST_USAGE_FILE: usageFile(directory, id),
  }
}

/** Makes a broker collect its garbage and report its usage. Resolves to null if it does not respond in time. */
export async function probeUsage(
  directory: string,
  { id, pid }: { readonly id: number; readonly pid: number },
  timeoutMs: number,
): Promise<ProcessUsage | null> {
  const path = usageFile(directory, id)
  await rm(path, { force: true })
  try {
    process.kill(pid, 'SIGURG')
  } catch {
    return null
  }
  for (const endMs = performance.now() + timeoutMs; !existsSync(path); await sleep(POLL_MS))
    if (performance.now() > endMs) return null
  return JSON.parse(await readFile(path, 'utf8'))
}
