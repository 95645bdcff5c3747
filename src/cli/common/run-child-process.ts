import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { constants } from 'node:os'
import type { Timer } from '../../base/environment.ts'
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
  /** Aborts when the user interrupts the command. The child then receives SIGTERM. */
  readonly stopped: AbortSignal
  /** Aborts when the lock or lease is lost. The child then receives SIGTERM, followed by SIGKILL. */
  readonly lost: AbortSignal
  /** Time between SIGTERM and SIGKILL after the lock or lease is lost. */
  readonly graceMs: number
}

/**
 * Runs a child process and returns its exit code. The child gets its own process group, so termination also
 * reaches its descendants. If `lost` is already aborted, starts nothing and returns 143 (SIGTERM).
 * @throws CliError if the program cannot be started
 */
export async function runChildProcess(
  io: Io,
  { command, variables, input, onOutput, stopped, lost, graceMs }: ChildProcessOptions,
): Promise<number> {
  stopped.throwIfAborted()
  if (lost.aborted) return 128 + constants.signals.SIGTERM
  const watchdog = startWatchdog(graceMs)
  const child = spawnDetached(command, { ...io.variables, ...variables }, input, onOutput)
  watchdog?.write(`${child.pid}\n`)
  const kill = (signal: NodeJS.Signals): void => {
    try {
      process.kill(-child.pid!, signal)
    } catch {
      // All processes in the group have already exited.
    }
  }
  const terminate = (): void => kill('SIGTERM')
  let killTimer: Timer | undefined
  const terminateThenKill = (): void => {
    terminate()
    killTimer = io.environment.setTimer(graceMs, () => kill('SIGKILL'))
  }
  stopped.addEventListener('abort', terminate)
  lost.addEventListener('abort', terminateThenKill)
  try {
    const [code, signal] = (await once(child, onOutput ? 'close' : 'exit').catch(
      (error: NodeJS.ErrnoException) => {
        const name = typeof command === 'string' ? command : command[0]
        throw new CliError(`cannot run ${name}: ${describeSpawnError(error, name!)}`)
      },
    )) as [number | null, NodeJS.Signals | null]
    if (lost.aborted) kill('SIGKILL')
    return code ?? 128 + constants.signals[signal!]
  } finally {
    killTimer?.cancel()
    watchdog?.end('\n')
    stopped.removeEventListener('abort', terminate)
    lost.removeEventListener('abort', terminateThenKill)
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
  command: readonly string[] | string,
  env: NodeJS.ProcessEnv,
  input: string | undefined,
  onOutput: ChildProcessOptions['onOutput'],
): ChildProcess {
  const [file, ...args] = typeof command === 'string' ? [command] : command
  const options = { detached: true, shell: typeof command === 'string', env }
  const child = spawn(file!, args, {
    ...options,
    stdio: [input === undefined ? 'inherit' : 'pipe', onOutput ? 'pipe' : 'inherit', 'inherit'],
  })
  if (onOutput) child.stdout!.setEncoding('utf8').on('data', onOutput)
  // The child may exit without reading its stdin.
  child.stdin?.on('error', () => {})
  child.stdin?.end(input)
  return child
}
