import { existsSync } from 'node:fs'
import { mkdir, readFile, rename } from 'node:fs/promises'
import { join } from 'node:path'
import { run, startChild } from '../../test/support/runtime/child-process.ts'
import { builtFile, packageRoot } from '../../test/support/runtime/package-root.ts'
import { hashedName } from '../content-hashed-filename.ts'
import { benchCache } from './kafka.ts'

const source = join(packageRoot, 'bench/limit/limit.c')
const BUILD_MS = 60_000
const READY_MS = 10_000

/**
 * Compiles the C baseline server if needed. It does only the I/O and checksums that no broker can avoid.
 * Resolves to the program's path, or to why it is unavailable.
 */
export async function prepareBaseline(
  directory = join(benchCache, 'limit'),
): Promise<{ program: string } | { missing: string }> {
  const program = join(directory, hashedName('limit', await readFile(source)))
  if (existsSync(program)) return { program }
  try {
    await run('gcc', ['--version'])
  } catch {
    return { missing: 'gcc is not installed (apt-get install gcc)' }
  }
  try {
    await mkdir(directory, { recursive: true })
    const part = `${program}.part`
    await run('gcc', ['-O2', '-msse4.2', '-Wall', '-o', part, source], { timeoutMs: BUILD_MS })
    await rename(part, program)
    return { program }
  } catch (error) {
    const reason = error instanceof Error ? error.message.split('\n', 1)[0]! : String(error)
    return { missing: `failed to compile bench/limit/limit.c (requires SSE 4.2): ${reason}` }
  }
}

/** A running baseline server. */
export interface BaselineServer {
  readonly port: number
  readonly pid: number
  /** Kills the server and keeps its file. */
  stop(): Promise<void>
}

/** Returns the command line of the JavaScript baseline server, which has no Fetch support. */
export const nodeBaselineCommand = () =>
  [process.execPath, builtFile('bench/limit/minimal-produce-server.js')] as const

/** Starts a baseline server from a path or a command line. Overwrites `file`. */
export async function startBaseline(
  program: string | readonly string[],
  file: string,
): Promise<BaselineServer> {
  const [command, ...args] = typeof program === 'string' ? [program] : program
  const ready = { pattern: /^port (\d+)$/m, withinMs: READY_MS }
  const { child, match } = await startChild(command!, [...args, file], ready)
  return {
    port: Number(match[1]),
    pid: child.process.pid!,
    async stop() {
      await child.kill('SIGKILL')
    },
  }
}
