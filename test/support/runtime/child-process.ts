import { type ChildProcess, spawn } from 'node:child_process'

/** The outcome of a finished program. */
export interface Outcome {
  readonly code: number | null
  readonly signal: NodeJS.Signals | null
  readonly stdout: string
  readonly stderr: string
}

/** Options for running a child process. */
export interface RunOptions {
  readonly input?: string | Buffer
  readonly timeoutMs?: number
  /** The time before `timeoutMs` at which the program gets SIGTERM, so that it can stop its own children. */
  readonly graceMs?: number
  readonly directory?: string
  readonly environment?: Readonly<Record<string, string>>
  /** Receives each line of stdout, which is then not buffered. */
  readonly onLine?: (line: string) => void
  /** If true, the child inherits stderr, and Ctrl-C reaches only the parent. */
  readonly isInteractive?: boolean
}

const TIMEOUT_MS = 45_000

/** A child process whose output can be awaited. Output is buffered, so a late waiter misses nothing. */
export class Child {
  readonly process: ChildProcess
  readonly exited: Promise<Outcome>
  #stdout = ''
  #stderr = ''
  #lineStart = 0
  #ended: Outcome | null = null
  readonly #watchers = new Set<() => void>()

  constructor(command: string, args: readonly string[], options: RunOptions = {}) {
    this.process = spawn(command, args, {
      stdio: ['pipe', 'pipe', options.isInteractive ? 'inherit' : 'pipe'],
      detached: options.isInteractive ?? false,
      cwd: options.directory,
      env: { ...process.env, ...options.environment },
    })
    this.process.stdout!.setEncoding('utf8').on('data', (text: string) => {
      this.#stdout += text
      if (options.onLine !== undefined) this.#emitLines(options.onLine)
      this.#notifyWatchers()
    })
    this.process.stderr?.setEncoding('utf8').on('data', (text: string) => {
      this.#stderr += text
      this.#notifyWatchers()
    })
    this.process.stdin!.on('error', () => {})
    this.exited = new Promise((resolve, reject) => {
      this.process.on('error', reject)
      this.process.on('close', (code, signal) => {
        this.#ended = { code, signal, stdout: this.#stdout, stderr: this.#stderr }
        this.#notifyWatchers()
        resolve(this.#ended)
      })
    })
    this.exited.catch(() => {})
  }

  get stdout(): string {
    return this.#stdout
  }

  get stderr(): string {
    return this.#stderr
  }

  /** Resolves to the first match in past or future output. Rejects on exit or timeout. */
  async waitFor(
    stream: 'stdout' | 'stderr',
    pattern: RegExp,
    timeoutMs = TIMEOUT_MS,
  ): Promise<RegExpExecArray> {
    const find = () => pattern.exec(stream === 'stdout' ? this.#stdout : this.#stderr)
    return await this.#expectOutput(find, `${pattern} did not appear on ${stream}`, timeoutMs)
  }

  /** Resolves to the next unread line of stdout. Rejects on exit or timeout. */
  async nextLine(timeoutMs = TIMEOUT_MS): Promise<string> {
    const start = this.#lineStart
    const find = () => (this.#stdout.includes('\n', start) ? this.#stdout.indexOf('\n', start) : null)
    const end = await this.#expectOutput(find, 'no line appeared on stdout', timeoutMs)
    this.#lineStart = end + 1
    return this.#stdout.slice(start, end)
  }

  async #expectOutput<T>(find: () => T | null, message: string, timeoutMs: number): Promise<T> {
    const found = await this.#until(find, timeoutMs)
    if (found !== null) return found
    const reason = this.#ended === null ? `timed out after ${timeoutMs} ms` : 'the process exited'
    throw new Error(`${message}: ${reason}\n${tail(this.#stdout)}\n${tail(this.#stderr)}`)
  }

  /** Writes a line to stdin. */
  writeLine(line: string): void {
    this.process.stdin!.write(`${line}\n`)
  }

  /** Sends a signal and waits for the process to exit. */
  async kill(signal: NodeJS.Signals = 'SIGTERM'): Promise<Outcome> {
    this.process.kill(signal)
    return await this.exited
  }

  async #until<T>(find: () => T | null, timeoutMs: number): Promise<T | null> {
    return await new Promise((resolve) => {
      const settle = (value: T | null): void => {
        clearTimeout(timer)
        this.#watchers.delete(watch)
        resolve(value)
      }
      const watch = (): void => {
        const value = find()
        if (value !== null || this.#ended !== null) settle(value)
      }
      const timer = setTimeout(() => settle(null), timeoutMs)
      this.#watchers.add(watch)
      watch()
    })
  }

  #emitLines(onLine: (line: string) => void): void {
    const lines = this.#stdout.split('\n')
    this.#stdout = lines.pop()!
    for (const line of lines) onLine(line)
  }

  #notifyWatchers(): void {
    for (const watch of [...this.#watchers]) watch()
  }
}

function tail(text: string): string {
  return text.length > 4000 ? `...${text.slice(-4000)}` : text
}

/**
 * Starts a program and resolves when its output (stdout by default) matches `ready.pattern`. On timeout,
 * kills the program and rejects with its output.
 */
export async function startChild(
  command: string,
  args: readonly string[],
  ready: { readonly pattern: RegExp; readonly withinMs: number; readonly from?: 'stderr' },
  options: RunOptions = {},
): Promise<{ readonly child: Child; readonly match: RegExpExecArray }> {
  const child = new Child(command, args, options)
  try {
    return { child, match: await child.waitFor(ready.from ?? 'stdout', ready.pattern, ready.withinMs) }
  } catch (error) {
    await child.kill('SIGKILL')
    throw error
  }
}

/** Runs a program and resolves regardless of its exit code. Kills it after `timeoutMs`. */
export async function runUnchecked(
  command: string,
  args: readonly string[],
  options: RunOptions = {},
): Promise<Outcome> {
  const child = new Child(command, args, options)
  child.process.stdin!.end(options.input ?? '')
  const { timeoutMs = TIMEOUT_MS, graceMs } = options
  const timers = [setTimeout(() => child.process.kill('SIGKILL'), timeoutMs)]
  if (graceMs !== undefined) timers.push(setTimeout(() => child.process.kill('SIGTERM'), timeoutMs - graceMs))
  return await child.exited.finally(() => timers.forEach(clearTimeout))
}

/** Runs a program to completion. Rejects with its output if the exit code is not 0. */
export async function run(
  command: string,
  args: readonly string[],
  options: RunOptions = {},
): Promise<Outcome> {
  const outcome = await runUnchecked(command, args, options)
  if (outcome.code === 0) return outcome
  const timeoutHint = ` (timeout: ${options.timeoutMs ?? TIMEOUT_MS} ms)`
  const reason = `exited with ${outcome.code ?? outcome.signal}${outcome.signal === 'SIGKILL' ? timeoutHint : ''}`
  throw new Error(`${command} ${args.join(' ')} ${reason}\n${tail(outcome.stdout)}\n${tail(outcome.stderr)}`)
}

/** Runs a program and parses its output as JSON Lines. */
export async function runJson<T>(
  command: string,
  args: readonly string[],
  options: RunOptions = {},
): Promise<T[]> {
  const { stdout } = await run(command, args, options)
  return stdout
    .split('\n')
    .filter((line) => line !== '')
    .map((line) => JSON.parse(line) as T)
}
