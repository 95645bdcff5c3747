import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import type { Socket } from 'node:net'
import { constants } from 'node:os'
import type { Timer } from '../../base/environment.ts'
import { withTimeout } from '../../base/timing.ts'
import { CliError } from './cli-error.ts'
import type { Io } from './io/io.ts'

/** Options for a child process that may run only while a lock or lease is held. */
interface ChildProcessOptions {
  /** The executable and its arguments, or a single string to run in a shell. */
  readonly command: readonly string[] | string
  readonly variables: Readonly<Record<string, string>>
  /** Text for the child's stdin. If unset, the child inherits stdin. */
  readonly input?: string
  /** Receives the child's stdout as text. If unset, the child inherits stdout. */
  readonly onOutput?: (text: string) => void
  /** Receives a copy of the child's stderr, which is also written to this process's stderr. */
  readonly onErrorOutput?: (bytes: Buffer) => void
  /** Aborts when the user interrupts the command. The child then receives SIGTERM. */
  readonly stopped: AbortSignal
  /** Aborts when the lock or lease is lost. The child then receives SIGTERM, followed by SIGKILL. */
  readonly lost: AbortSignal
  /** Time between SIGTERM and SIGKILL after the lock or lease is lost. */
  readonly graceMs: number
  /** Time between SIGTERM and SIGKILL after an interrupt. If unset, an interrupt never leads to SIGKILL. */
  readonly stopGraceMs?: number
}

/**
 * Runs a child process and returns its exit code. The child gets its own process group, so termination also
 * reaches its descendants. If `lost` is already aborted, starts nothing and returns 143 (SIGTERM).
 * @throws CliError if the program cannot be started
 */
export async function runChildProcess(io: Io, options: ChildProcessOptions): Promise<number> {
  const { command, variables, stopped, lost, graceMs, stopGraceMs } = options
  stopped.throwIfAborted()
  if (lost.aborted) return 128 + constants.signals.SIGTERM
  const watchdog = startWatchdog(graceMs)
  const child = spawnDetached(options, { ...io.variables, ...variables })
  watchdog?.write(`${child.pid}\n`)
  const kill = (signal: NodeJS.Signals): void => {
    try {
      process.kill(-child.pid!, signal)
    } catch {
      // All processes in the group have already exited.
    }
  }
  const killTimers: Timer[] = []
  const terminator = (killAfterMs: number | undefined) => (): void => {
    kill('SIGTERM')
    if (killAfterMs !== undefined)
      killTimers.push(io.environment.setTimer(killAfterMs, () => kill('SIGKILL')))
  }
  const onStopped = terminator(stopGraceMs)
  const onLost = terminator(graceMs)
  stopped.addEventListener('abort', onStopped)
  lost.addEventListener('abort', onLost)
  const [stdoutClosed, stderrClosed] = [child.stdout, child.stderr].map(
    (stream) => stream && new Promise((resolve) => stream.once('close', resolve)),
  )
  try {
    const [code, signal] = (await once(child, 'exit').catch((error: NodeJS.ErrnoException) => {
      const name = typeof command === 'string' ? command : command[0]
      throw new CliError(`cannot run ${name}: ${describeSpawnError(error, name!)}`)
    })) as [number | null, NodeJS.Signals | null]
    await stdoutClosed
    const lingerMs = stopped.aborted ? stopGraceMs : undefined
    // Descendants that still shut down keep stderr open, but so does a daemon.
    if (stderrClosed && (code !== 0 || stopped.aborted))
      await withTimeout(io.environment, lingerMs ?? graceMs, stderrClosed, null)
    if (lost.aborted || lingerMs !== undefined) kill('SIGKILL')
    return code ?? 128 + constants.signals[signal!]
  } finally {
    for (const timer of killTimers) timer.cancel()
    ;(child.stderr as Socket | null)?.unref()
    watchdog?.end('\n')
    stopped.removeEventListener('abort', onStopped)
    lost.removeEventListener('abort', onLost)
  }
}

/** `read` fails if its input ends without a line, which happens when the writing process dies. */
const WATCHDOG_SCRIPT =
  'read group && ! read line && kill -s TERM -- "-$group" && sleep "$1" && kill -s KILL -- "-$group"'

/**
 * Starts a shell that terminates a process group if this process dies, even by SIGKILL. The group would otherwise
 * keep running after its lock or lease has expired. Returns the shell's input: write the group's ID as one line,
 * and a second line to end the shell.
 */
function startWatchdog(graceMs: number): ChildProcess['stdin'] {
  const args = ['-c', WATCHDOG_SCRIPT, 'watchdog', (graceMs / 1000).toFixed(3)]
  const watchdog = spawn('/bin/sh', args, { detached: true, stdio: ['pipe', 'ignore', 'ignore'] })
  watchdog.unref()
  // The program also runs in a container that has no shell.
  watchdog.on('error', () => {}).stdin?.on('error', () => {})
  return watchdog.stdin
}

function describeSpawnError(error: NodeJS.ErrnoException, name: string): string {
  if (error.code !== 'ENOENT') return error.message
  return name.includes(' ')
    ? `program not found; to run a shell command, use -- sh -c '${name}'`
    : 'the program, or the interpreter in its #! line, was not found'
}

function spawnDetached(
  { command, input, onOutput, onErrorOutput }: ChildProcessOptions,
  env: NodeJS.ProcessEnv,
): ChildProcess {
  const [file, ...args] = typeof command === 'string' ? [command] : command
  const options = { detached: true, shell: typeof command === 'string', env }
  const child = spawn(file!, args, {
    ...options,
    stdio: [
      input === undefined ? 'inherit' : 'pipe',
      onOutput ? 'pipe' : 'inherit',
      onErrorOutput ? 'pipe' : 'inherit',
    ],
  })
  if (onOutput) child.stdout!.setEncoding('utf8').on('data', onOutput)
  if (onErrorOutput)
    child.stderr!.on('data', onErrorOutput).on('data', (bytes) => process.stderr.write(bytes))
  // The child may exit without reading its stdin.
  child.stdin?.on('error', () => {})
  child.stdin?.end(input)
  return child
}
