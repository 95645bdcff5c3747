import { createInterface, type Interface } from 'node:readline'
import type { CommandResult } from './control-socket.ts'

/** Reads commands from a terminal or a pipe, and prints status messages between them. */
export class Prompt {
  #lines: Interface | null = null
  readonly #isInteractive = process.stdin.isTTY === true

  /** Passes lines to `handleCommand` one at a time. Calls `onQuit` on Ctrl-C or Ctrl-D. */
  open(handleCommand: (args: readonly string[]) => Promise<CommandResult>, onQuit: () => void): void {
    const lines = createInterface({
      input: process.stdin,
      output: process.stdout,
      terminal: this.#isInteractive,
      prompt: this.#isInteractive ? 'cluster> ' : '',
    })
    this.#lines = lines
    let previous: Promise<unknown> = Promise.resolve()
    lines.on('line', (line) => {
      const args = line.trim().split(/\s+/)
      previous = previous.then(async () => {
        if (args[0] !== '') console.log((await handleCommand(args)).text)
        if (this.#lines !== null) lines.prompt()
      })
    })
    // The end of piped input must not stop the cluster.
    if (this.#isInteractive) lines.on('close', onQuit)
    lines.prompt()
  }

  /** Prints a status message above the line being typed. */
  print(line: string): void {
    if (!this.#isInteractive || this.#lines === null) {
      console.log(line)
      return
    }
    process.stdout.write(`\r\x1b[K${line}\n`)
    this.#lines.prompt(true)
  }

  close(): void {
    const lines = this.#lines
    this.#lines = null
    if (this.#isInteractive && lines !== null) process.stdout.write('\n')
    lines?.close()
    process.stdin.unref?.()
  }
}
