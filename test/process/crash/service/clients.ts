import { sleep } from '../../../support/runtime/wait.ts'
import type { SentCommand } from './history.ts'

/**
 * Words that producers also use as keys. '-w4' counts down. Two clients share each word, so that commands
 * overlap.
 */
const WORDS = ['w0', 'w1', 'w2', 'w3', '-w4', 'w5']
const CLIENTS_PER_WORD = 2
const PAUSE_MS_MAX = 20
const RETRY_BACKOFF_MS = 100
/** The most retries of a command that has an Idempotency-Key: enough to outlast a broker restart. */
const RETRIES_MAX = 300
const CONCURRENT_QUERIES = 10
const RESPONSE_TIMEOUT_MS = 30_000
/**
 * The longest delay of a timer that must fire during the test. It exceeds the duration of a broker restart.
 */
const DELAY_MS_MAX = 2_000
/** The delay of timers that must not fire during the run. */
const FAR_MS = 10 * 3_600_000
const FAR_PROBABILITY = 0.1

/**
 * HTTP clients of the word-count service. Every second command has an Idempotency-Key, is retried, and must
 * count exactly once. The others are sent once, and may have been counted even without a response.
 */
export class WordCountClients {
  readonly commands: SentCommand[] = []
  completed = 0
  readonly #url: string
  readonly #clients: Promise<void>[] = []
  /** Increases with every request and response. */
  #logicalTime = 0
  /** The Unix time at which the last short timer is due. */
  #lastDueMs = 0
  #isStopped = false

  constructor(httpPort: number) {
    this.#url = `http://127.0.0.1:${httpPort}/words/`
  }

  start(): void {
    for (const word of WORDS) {
      let by = 0
      for (let client = 0; client < CLIENTS_PER_WORD; client++)
        this.#clients.push(this.#repeat(() => this.#submit({ word, by: ++by, dueMs: null })))
    }
    let timer = 0
    this.#clients.push(
      this.#repeat(() => {
        const isFar = Math.random() < FAR_PROBABILITY
        const dueMs = Date.now() + (isFar ? FAR_MS : Math.round(Math.random() * DELAY_MS_MAX))
        if (!isFar) this.#lastDueMs = Math.max(this.#lastDueMs, dueMs)
        return this.#submit({ word: `later${timer++}`, by: 1, dueMs })
      }),
    )
  }

  /** Resolves when all requests have completed and all short timers are due. */
  async stop(): Promise<void> {
    this.#isStopped = true
    await Promise.all(this.#clients)
    await sleep(Math.max(0, this.#lastDueMs - Date.now()))
  }

  /** Queries the count of each word. */
  async counts(words: ReadonlySet<string>): Promise<Map<string, number>> {
    const counts = new Map<string, number>()
    const left = words.values()
    const queryRemaining = async (): Promise<void> => {
      for (const word of left) {
        const count = await this.#count(word)
        if (count === null) throw new Error(`failed to read the count of ${word}`)
        counts.set(word, count)
      }
    }
    await Promise.all(Array.from({ length: CONCURRENT_QUERIES }, queryRemaining))
    return counts
  }

  async #repeat(request: () => Promise<boolean>): Promise<void> {
    while (!this.#isStopped) {
      const hasResponse = await request()
      await sleep(hasResponse ? Math.random() * PAUSE_MS_MAX : RETRY_BACKOFF_MS)
    }
  }

  async #submit({ word, by, dueMs }: Pick<SentCommand, 'word' | 'by' | 'dueMs'>): Promise<boolean> {
    const command: SentCommand = { word, by, dueMs, sentAt: this.#logicalTime++, response: null }
    this.commands.push(command)
    const body = dueMs === null ? { kind: 'add', by } : { kind: 'later', dueMs }
    const key = by % 2 === 0 ? `${word} ${by}` : null
    let count = await this.#count(word, body, key)
    for (let attempt = 0; key !== null && count === null && attempt < RETRIES_MAX; attempt++) {
      await sleep(RETRY_BACKOFF_MS)
      count = await this.#count(word, body, key)
    }
    if (count === null) return false
    command.response = { at: this.#logicalTime++, count }
    this.completed++
    return true
  }

  /** Resolves to the count, or null if the request failed. */
  async #count(word: string, command?: object, key: string | null = null): Promise<number | null> {
    try {
      const response = await fetch(this.#url + word, {
        signal: AbortSignal.timeout(RESPONSE_TIMEOUT_MS),
        ...(command !== undefined && {
          method: 'POST',
          headers: {
            'content-type': 'application/json',
            ...(key === null ? {} : { 'idempotency-key': key }),
          },
          body: JSON.stringify(command),
        }),
      })
      const result = (await response.json()) as { readonly count?: number }
      return result.count ?? null
    } catch {
      return null
    }
  }
}
