import pg from 'pg'
import { INSERT_ROWS, numberedRow, ROW_KINDS, type Row } from '../../../support/checkers/outbox-effects.ts'
import { sleep } from '../../../support/runtime/wait.ts'

const WRITER_COUNT = 8
const KEYS_PER_WRITER = 8
const TRANSACTION_ROWS_MAX = 20
const LATE_COMMIT_MS = 300
const RECONNECT_MS = 100
const PAUSE_STEP_MS = 20

/** Has the number of each committed row. A failover or a restore rolls it back together with the outbox. */
export const LEDGER_SCHEMA = 'CREATE TABLE ledger (number integer)'

/** Concurrent transactions that insert numbered rows. Each ordering key has one writer, so its numbers increase. */
export class Writers {
  /** Every row that a transaction has tried to insert, by number. */
  readonly rows: Row[] = []
  /** The numbers of the rows whose COMMIT succeeded. */
  readonly acknowledged: number[] = []
  /** The numbers of the rows whose COMMIT got no response. */
  readonly unacknowledged: number[] = []
  readonly counts = { commits: 0, rollbacks: 0, interruptedTransactions: 0 }
  /** The time between two transactions of a writer. A change also shortens the current pause. */
  pauseMs = 0
  readonly #url: () => string
  readonly #random: () => number
  #isStopped = true
  #running: Promise<void>[] = []

  /** `url` returns the address for each new session. */
  constructor(url: () => string, random: () => number) {
    this.#url = url
    this.#random = random
  }

  /** Writes until `stop`, and reconnects after any error. */
  start(writerCount = WRITER_COUNT): void {
    this.#isStopped = false
    this.#running = Array.from({ length: writerCount }, (_, writer) => this.#runWriter(`key-${writer}`))
  }

  /** Resolves when all transactions have ended. */
  async stop(): Promise<void> {
    this.#isStopped = true
    await Promise.all(this.#running)
  }

  /** Returns the rows for one transaction, with the next numbers. */
  nextRows(keyPrefix: string): Row[] {
    const first = this.rows.length
    const rows = Array.from({ length: 1 + this.#below(TRANSACTION_ROWS_MAX) }, (_, index) => {
      const key = this.#below(4) === 0 ? null : `${keyPrefix}-${this.#below(KEYS_PER_WRITER)}`
      return numberedRow(ROW_KINDS[this.#below(ROW_KINDS.length)]!, first + index, key)
    })
    this.rows.push(...rows)
    return rows
  }

  async #runWriter(keyPrefix: string): Promise<void> {
    let session: pg.Client | undefined
    while (!this.#isStopped) {
      try {
        session ??= await connect(this.#url())
        await this.#transact(session, keyPrefix)
        for (let ms = 0; ms < this.pauseMs && !this.#isStopped; ms += PAUSE_STEP_MS)
          await sleep(PAUSE_STEP_MS)
      } catch {
        if (session !== undefined) this.counts.interruptedTransactions++
        await session?.end()
        session = undefined
        await sleep(RECONNECT_MS)
      }
    }
    await session?.end()
  }

  async #transact(session: pg.Client, keyPrefix: string): Promise<void> {
    const first = this.rows.length
    const rows = this.nextRows(keyPrefix)
    const numbers = rows.map((_, index) => first + index)
    await session.query(`BEGIN; INSERT INTO ledger SELECT generate_series(${first}, ${numbers.at(-1)})`)
    await session.query(INSERT_ROWS, [JSON.stringify(rows)])
    if (this.#below(10) === 0) await sleep(LATE_COMMIT_MS)
    if (this.#below(10) === 0) {
      await session.query('ROLLBACK')
      this.counts.rollbacks++
      return
    }
    await session.query('COMMIT').catch((error) => {
      this.unacknowledged.push(...numbers)
      throw error
    })
    this.acknowledged.push(...numbers)
    this.counts.commits++
  }

  #below(end: number): number {
    return Math.floor(this.#random() * end)
  }
}

async function connect(url: string): Promise<pg.Client> {
  const session = new pg.Client(url).on('error', () => {})
  await session.connect()
  return session
}
