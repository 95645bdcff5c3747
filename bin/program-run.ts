import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { constants } from 'node:os'
import { CliError } from './exit-code.ts'
import type { Io } from './io.ts'

/** A program that is run for something which can be lost, such as a lock. */
interface ProgramRun {
  /** The file and its arguments; a single text is a line for the shell. */
  readonly words: readonly string[] | string
  readonly variables: Readonly<Record<string, string>>
  /** Read by the program in the place of what this one reads. */
  readonly input?: string
  /** Fires when the user wants it to end. */
  readonly stopped: AbortSignal
  /** Fires when it has to end. */
  readonly lost: AbortSignal
  /** The time in which it may end by itself then. */
  readonly graceMs: number
}

/**
 * Runs a program in a process group of its own, so that all that it has started ends with it, and returns its exit code. Throws CliError where it can't be
 * run.
 */
export async function runProgram(
  io: Io,
  { words, variables, input, stopped, lost, graceMs }: ProgramRun,
): Promise<number> {
  stopped.throwIfAborted()
  const child = spawned(words, { ...io.variables, ...variables }, input)
  const kill = (signal: NodeJS.Signals): void => {
    try {
      process.kill(-child.pid!, signal)
    } catch {
      // Nobody is left.
    }
  }
  const terminate = (): void => kill('SIGTERM')
  const endNow = (): void => {
    terminate()
    io.environment.setTimer(graceMs, () => kill('SIGKILL'))
  }
  stopped.addEventListener('abort', terminate)
  lost.addEventListener('abort', endNow)
  try {
    const [code, signal] = (await once(child, 'exit').catch((error: NodeJS.ErrnoException) => {
      const name = typeof words === 'string' ? words : words[0]
      throw new CliError(`cannot run ${name}: ${faultOf(error, name!)}`)
    })) as [number | null, NodeJS.Signals | null]
    if (lost.aborted) kill('SIGKILL')
    return code ?? 128 + constants.signals[signal!]
  } finally {
    stopped.removeEventListener('abort', terminate)
    lost.removeEventListener('abort', endNow)
  }
}

function faultOf(error: NodeJS.ErrnoException, name: string): string {
  if (error.code !== 'ENOENT') return error.message
  return name.includes(' ')
    ? `program not found; to run a shell command, use -- sh -c '${name}'`
    : 'the program, or the interpreter in its #! line, was not found'
}

function spawned(
  words: readonly string[] | string,
  env: NodeJS.ProcessEnv,
  input: string | undefined,
): ChildProcess {
  const [file, ...others] = typeof words === 'string' ? [words] : words
  const options = { detached: true, shell: typeof words === 'string', env }
  if (input === undefined) return spawn(file!, others, { ...options, stdio: 'inherit' })
  const child = spawn(file!, others, { ...options, stdio: ['pipe', 'inherit', 'inherit'] })
  // A program need not read it.
  child.stdin!.on('error', () => {})
  child.stdin!.end(input)
  return child
}
