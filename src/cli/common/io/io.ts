import { once } from 'node:events'
import { createReadStream, fstatSync } from 'node:fs'
import { type Environment, systemEnvironment } from '../../../base/environment.ts'
import { withTimeout } from '../../../base/timing.ts'
import { EXIT_FAILED } from '../cli-error.ts'
import { lowerPriority } from './lower-priority.ts'
import { restrictToOwner } from './private-output.ts'

/**
 * A CLI command's access to the standard streams, signals and environment. `out` writes data to stdout, and
 * `log` writes messages to stderr.
 */
export interface Io {
  readonly environment: Environment
  readonly variables: Record<string, string | undefined>
  /** Terminal width of stdout, or null if stdout is not a terminal. Tables are truncated to this width. */
  readonly columns: number | null
  readonly stdoutColour: boolean
  readonly stderrColour: boolean
  /** Writes data to stdout. Resolves when it is written, and the caller may reuse the buffer. */
  out(data: string | Buffer): Promise<void>
  /** Gives stdout the mode 0600 if it is a file. Throws if that fails. */
  restrictOutput(): void
  /** Writes a one-line message for the user to stderr. */
  log(line: string): void
  /**
   * Writes text to stderr without blocking. Drops the text and returns false if too much output is already
   * buffered.
   */
  tryLog(text: string): boolean
  /** Waits until buffered stderr output is flushed, for at most `timeoutMs`. */
  flushLog(timeoutMs: number): Promise<void>
  /** Terminal width of stderr, or null if stderr is not a terminal. In that case `setStatus` does nothing. */
  readonly stderrColumns: number | null
  /**
   * Shows a temporary status line on stderr, which the next status or message replaces. An empty string
   * clears the line.
   */
  setStatus(line: string): void
  /** Returns the bytes of stdin. If stdin is a file, `chunkBytes` is the size of each read. Default: 64 KiB. */
  input(chunkBytes?: number): AsyncIterable<Buffer>
  /** Whether stdin is a terminal. */
  readonly isInteractive: boolean
  /** Reads one line from the terminal for each prompt, without echoing the input. */
  promptSecrets(prompts: readonly string[]): Promise<readonly string[]>
  /** Registers a callback for SIGINT and SIGTERM. Returns a function that removes the callback. */
  onInterrupt(callback: () => void): () => void
  /** Exits the process without any cleanup. */
  exitImmediately(exitCode: number): void
  /**
   * Registers a callback for uncaught exceptions. The process state is then unreliable, so the callback must
   * exit.
   */
  onUncaughtError(callback: (error: unknown) => void): void
  /** Lowers the CPU scheduling priority of this process. */
  lowerPriority(): void
  /** Keeps the process running if a later write to stdout or stderr fails, for example on a closed pipe. */
  ignoreOutputErrors(): void
}

/** Buffered stderr bytes above which log lines are dropped. Enough for a few thousand lines. */
const STDERR_BUFFER_BYTES_MAX = 1024 * 1024

/** Returns the Io implementation for the real process streams and signals. */
export function processIo(): Io {
  const { stdout, stderr, stdin, env } = process
  let currentStatus = ''
  const setStatus = (line: string): void => {
    if (!stderr.isTTY || line === currentStatus) return
    currentStatus = line
    stderr.write(`\r\x1b[K${line}`)
  }
  return {
    environment: systemEnvironment,
    variables: env,
    columns: terminalWidth(stdout),
    stdoutColour: supportsColour(stdout, env),
    stderrColour: supportsColour(stderr, env),
    out: (data) => writeAll(stdout, data),
    restrictOutput: () => restrictToOwner(stdout.fd),
    log(line) {
      setStatus('')
      stderr.write(`${line}\n`)
    },
    tryLog(text) {
      if (stderr.writableLength > STDERR_BUFFER_BYTES_MAX) return false
      setStatus('')
      stderr.write(text)
      return true
    },
    flushLog: (timeoutMs) => waitForDrain(stderr, timeoutMs),
    stderrColumns: terminalWidth(stderr),
    setStatus,
    input: (highWaterMark) =>
      highWaterMark && fstatSync(0).isFile()
        ? createReadStream('', { fd: 0, autoClose: false, highWaterMark })
        : stdin,
    isInteractive: stdin.isTTY === true,
    promptSecrets: async (prompts) => (await import('./prompt-secrets.ts')).promptSecrets(prompts),
    onInterrupt(callback) {
      process.on('SIGINT', callback)
      process.on('SIGTERM', callback)
      return () => {
        process.off('SIGINT', callback)
        process.off('SIGTERM', callback)
      }
    },
    exitImmediately: (exitCode) => process.exit(exitCode),
    onUncaughtError: (callback) => void process.on('uncaughtException', callback),
    lowerPriority,
    ignoreOutputErrors() {
      exitsOnOutputError = false
    },
  }
}

let exitsOnOutputError = true

/**
 * Installs handlers that exit the process when stdout or stderr fails, unless `ignoreOutputErrors` was
 * called. A closed pipe (`| head`) exits silently. Other errors, such as a full disk, are reported in one
 * line.
 */
export function exitOnOutputError(): void {
  for (const stream of [process.stdout, process.stderr])
    stream.on('error', (error: NodeJS.ErrnoException) => {
      if (!exitsOnOutputError) return
      if (error.code === 'EPIPE') process.exit(0)
      // If stderr itself failed, the error cannot be reported.
      if (stream === process.stdout)
        process.stderr.write(`error: cannot write the output: ${error.message}\n`)
      process.exit(EXIT_FAILED)
    })
}

/**
 * Returns a stream's terminal width, 80 if the terminal reports none, or null if the stream is not a
 * terminal.
 */
function terminalWidth(stream: NodeJS.WriteStream): number | null {
  if (stream.isTTY !== true) return null
  return stream.columns === undefined || stream.columns === 0 ? 80 : stream.columns
}

function supportsColour(stream: NodeJS.WriteStream, env: NodeJS.ProcessEnv): boolean {
  return stream.isTTY === true && (env['NO_COLOR'] ?? '') === '' && env['TERM'] !== 'dumb'
}

async function writeAll(stream: NodeJS.WriteStream, data: string | Buffer): Promise<void> {
  if (!stream.write(data)) await once(stream, 'drain')
  else if (stream.writableLength > 0) await new Promise((resolve) => stream.write('', resolve))
}

async function waitForDrain(stream: NodeJS.WriteStream, timeoutMs: number): Promise<void> {
  if (stream.writableLength === 0 || stream.destroyed) return
  await withTimeout(systemEnvironment, timeoutMs, new Promise((resolve) => stream.write('', resolve)), null)
}
