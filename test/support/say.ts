import { run } from '../../bin/program.ts'
import { systemEnvironment } from '../../src/base/environment.ts'
import { FakeIo } from './fake-io.ts'

/** The input and the terminal of a command. */
interface SayOptions {
  readonly input?: Iterable<string | Buffer>
  readonly columns?: number | null
  readonly isTyped?: boolean
}

/** Runs a command line against the broker at a port of this machine. Between its words are spaces; others may be in a word with '' around it. */
export async function sayTo(port: number, line: string, options: SayOptions = {}) {
  const io = new FakeIo(systemEnvironment)
  io.inputChunks = options.input ?? []
  io.columns = options.columns ?? null
  io.inputIsTyped = options.isTyped ?? false
  const words = Array.from(
    line.matchAll(/(?<= |^)(?:'([^']*)'|\S+)(?= |$)/g),
    ([word, quoted]) => quoted ?? word,
  )
  const exitCode = await run([...words, '--bootstrap', `127.0.0.1:${port}`], io)
  return { exitCode, out: io.outText, notes: io.notes, lines: io.outText.split('\n').slice(0, -1) }
}

/** The objects that a command has printed with `--json`. */
export function jsonOf({ lines }: { readonly lines: readonly string[] }): unknown[] {
  return lines.map((line) => JSON.parse(line))
}
