import { type Environment, ManualEnvironment } from '../../../src/base/environment.ts'
import type { Io } from '../../../src/cli/common/io/io.ts'

/** Fake I/O for one CLI command: supplies its input and records its output. */
export class FakeIo implements Io {
  readonly environment: Environment
  readonly variables: Record<string, string | undefined> = {}
  columns: number | null = null
  stdoutColour = false
  stderrColour = false
  isInteractive = false
  inputChunks: Iterable<string | Buffer> | AsyncIterable<string | Buffer> = []
  outText = ''
  readonly notes: string[] = []
  stderrColumns: number | null = null
  readonly statuses: string[] = []
  exitedAtOnce: number | null = null
  outlivesReaders = false
  /** The handler that the command registered for uncaught errors. */
  uncaughtErrorHandler: (error: unknown) => void = () => {}
  readonly #interrupted = new Set<() => void>()

  constructor(environment: Environment = new ManualEnvironment()) {
    this.environment = environment
  }

  async out(data: string | Buffer): Promise<void> {
    this.outText += data.toString()
  }

  log(line: string): void {
    this.notes.push(line)
  }

  tryLog(text: string): boolean {
    this.notes.push(text.trimEnd())
    return true
  }

  async flushLog(): Promise<void> {}

  onUncaughtError(callback: (error: unknown) => void): void {
    this.uncaughtErrorHandler = callback
  }

  lowerPriority(): void {}

  restrictOutput(): void {}

  ignoreOutputErrors(): void {
    this.outlivesReaders = true
  }

  setStatus(line: string): void {
    if (this.stderrColumns !== null) this.statuses.push(line)
  }

  async *input(): AsyncGenerator<Buffer> {
    for await (const chunk of this.inputChunks) yield Buffer.from(chunk)
  }

  /** Simulates password prompts, using one chunk of the fake stdin as the response to each. */
  async promptSecrets(prompts: readonly string[]): Promise<readonly string[]> {
    this.notes.push(...prompts)
    const typed: string[] = []
    for await (const chunk of this.input()) typed.push(chunk.toString())
    return prompts.map((_, index) => typed[index] ?? '')
  }

  onInterrupt(callback: () => void): () => void {
    this.#interrupted.add(callback)
    return () => this.#interrupted.delete(callback)
  }

  exitImmediately(exitCode: number): void {
    this.exitedAtOnce = exitCode
  }

  /** Simulates an interrupt signal. */
  interrupt(): void {
    for (const callback of this.#interrupted) callback()
  }
}
