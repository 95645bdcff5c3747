import { run } from '../../test/support/runtime/child-process.ts'
import { builtFile } from '../../test/support/runtime/package-root.ts'

const TIMEOUT_MS = 300_000

/** The shell words that start the CLI. */
export const MILLRACE_CLI = `'${process.execPath}' '${builtFile('bin/millrace.cjs')}'`

/** Runs a shell command, discards its output, and returns the CPU time of all its threads in milliseconds. */
export async function shellCpuMs(command: string): Promise<number> {
  const script = `TIMEFORMAT='%3U %3S'; time ${command} > /dev/null`
  const { stderr } = await run('bash', ['-c', script], { timeoutMs: TIMEOUT_MS })
  const [user, system] = stderr.trim().split('\n').at(-1)!.split(' ').map(Number)
  return 1_000 * (user! + system!)
}
