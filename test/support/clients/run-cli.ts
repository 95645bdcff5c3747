import { type Environment, systemEnvironment } from '../../../src/base/environment.ts'
import { runCli as runProgram } from '../../../src/cli/program.ts'
import { FakeIo } from '../fakes/fake-cli-io.ts'

/** The stdin and terminal settings of a command. */
interface RunCliOptions {
  /** Default: the system's. */
  readonly environment?: Environment
  readonly input?: Iterable<string | Buffer> | AsyncIterable<string | Buffer>
  readonly columns?: number | null
  readonly isTyped?: boolean
}

/**
 * Runs a CLI command in this process against the local broker at `port`. `line` is split at spaces, except
 * within single quotes.
 */
export async function runCli(port: number, line: string, options: RunCliOptions = {}) {
  const io = new FakeIo(options.environment ?? systemEnvironment)
  io.inputChunks = options.input ?? []
  io.columns = options.columns ?? null
  io.isInteractive = options.isTyped ?? false
  const args = Array.from(
    line.matchAll(/(?<= |^)(?:'([^']*)'|\S+)(?= |$)/g),
    ([word, quoted]) => quoted ?? word,
  )
  const exitCode = await runProgram([...args, '--bootstrap', `127.0.0.1:${port}`], io)
  return { exitCode, out: io.outText, notes: io.notes, lines: io.outText.split('\n').slice(0, -1) }
}

/**
 * Like `runCli`, for a cluster with a manual clock, which advances until the command ends. The command sleeps on
 * that clock too. During a real sleep, the cluster would age by minutes, and by more on a faster machine.
 */
export function runCliOnClock(
  cluster: { readonly environment: Environment; done<T>(work: Promise<T>): Promise<T> },
  port: number,
  line: string,
  options: Omit<RunCliOptions, 'environment'> = {},
): ReturnType<typeof runCli> {
  return cluster.done(runCli(port, line, { ...options, environment: cluster.environment }))
}

/** Parses the output of a command that ran with `--json`. */
export function jsonOf({ lines }: { readonly lines: readonly string[] }): unknown[] {
  return lines.map((line) => JSON.parse(line))
}
