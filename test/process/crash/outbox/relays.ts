import { appendFileSync } from 'node:fs'
import { spawnRelay } from '../../../support/clients/relay-process.ts'
import type { Child } from '../../../support/runtime/child-process.ts'
import type { Violation } from '../violations.ts'

/** How to start relays. `entry` is the script of the `millrace` command. */
export interface RelayOptions {
  readonly http: string
  readonly entry: string
  readonly logFile: string
}

/** The relay processes of one database. */
export class Relays {
  /** A relay must never exit by itself. */
  readonly exits: Violation[] = []
  readonly #options: RelayOptions
  readonly #started: Child[] = []
  readonly #running = new Set<Child>()

  constructor(options: RelayOptions) {
    this.#options = options
  }

  start(databaseUrl: string, count: number): void {
    const { http, entry, logFile } = this.#options
    for (let index = 0; index < count; index++) {
      const relay = spawnRelay(databaseUrl, http, entry)
      this.#started.push(relay)
      this.#running.add(relay)
      const { pid, stderr: log } = relay.process
      log!.on('data', (text) => appendFileSync(logFile, `${new Date().toISOString()} ${pid} ${text}`))
      void relay.exited.then(({ stderr }) => {
        if (this.#running.delete(relay)) this.exits.push({ rule: 'relay-exited', detail: stderr })
      })
    }
  }

  /** Ends the relay with this process ID, or all relays. */
  async stop(signal: 'SIGTERM' | 'SIGKILL', pid?: number): Promise<void> {
    const relays = [...this.#running].filter(({ process }) => pid === undefined || process.pid === pid)
    for (const relay of relays) this.#running.delete(relay)
    await Promise.all(relays.map((relay) => relay.kill(signal)))
  }

  /** Runs `work` while the processes are suspended. */
  async whileSuspended<Result>(work: () => Promise<Result>): Promise<Result> {
    for (const { process } of this.#running) process.kill('SIGSTOP')
    try {
      return await work()
    } finally {
      for (const { process } of this.#running) process.kill('SIGCONT')
    }
  }

  /** Counts the times that a relay has logged this state. */
  logCount(state: 'stopped' | 'relaying'): number {
    const text = state === 'stopped' ? 'stopped: ' : 'relaying outbox-'
    return this.#started.reduce((count, { stderr }) => count + stderr.split(text).length - 1, 0)
  }
}
