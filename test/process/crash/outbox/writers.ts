import type pg from 'pg'
import { INSERT_ROWS, numberedRow, ROW_KINDS, type Row } from '../../../support/checkers/outbox-effects.ts'
import type { Postgres } from '../../../support/runtime/postgres.ts'
import { sleep } from '../../../support/runtime/wait.ts'

const WRITER_COUNT = 8
const KEYS_PER_WRITER = 8
const TRANSACTION_ROWS_MAX = 20
const LATE_COMMIT_MS = 300
const RECONNECT_MS = 100

/** Has the number of each committed row. It decides the transactions whose COMMIT got no response. */
export const LEDGER_SCHEMA = 'CREATE TABLE ledger (number integer)'

/** Concurrent transactions that insert numbered rows. Each ordering key has one writer, so its numbers increase. */
export class Writers {
  /** Every row that a transaction has tried to insert, by number. */
  readonly rows: Row[] = []
  readonly counts = { commits: 0, rollbacks: 0, interruptedTransactions: 0 }
  isStopped = false
  readonly #postgres: Postgres
  readonly #random: () => number
  #committedRowCount = 0

  constructor(postgres: Postgres, random: () => number) {
    this.#postgres = postgres
    this.#random = random
  }

  /** Writes until at least `rowCount` more rows are committed, also through a restart of PostgreSQL. */
  async write(rowCount: number, writerCount = WRITER_COUNT): Promise<void> {
    const end = this.#committedRowCount + rowCount
    await Promise.all(Array.from({ length: writerCount }, (_, writer) => this.#runWriter(writer, end)))
  }

  async #runWriter(writer: number, end: number): Promise<void> {
    let session: pg.Client | undefined
    while (this.#committedRowCount < end && !this.isStopped) {
      try {
        session ??= await this.#postgres.connect()
        await this.#transact(session, writer)
      } catch {
        if (session !== undefined) this.counts.interruptedTransactions++
        await session?.end()
        session = undefined
        await sleep(RECONNECT_MS)
      }
    }
    await session?.end()
  }

  async #transact(session: pg.Client, writer: number): Promise<void> {
    const below = (end: number) => Math.floor(this.#random() * end)
    const first = this.rows.length
    const rows = Array.from({ length: 1 + below(TRANSACTION_ROWS_MAX) }, (_, index) => {
      const key = below(4) === 0 ? null : `key-${writer}-${below(KEYS_PER_WRITER)}`
      return numberedRow(ROW_KINDS[below(ROW_KINDS.length)]!, first + index, key)
    })
    this.rows.push(...rows)
    await session.query(`BEGIN; INSERT INTO ledger SELECT generate_series(${first}, ${this.rows.length - 1})`)
    await session.query(INSERT_ROWS, [JSON.stringify(rows)])
    if (below(10) === 0) await sleep(LATE_COMMIT_MS)
    const commits = below(10) > 0
    await session.query(commits ? 'COMMIT' : 'ROLLBACK')
    this.counts[commits ? 'commits' : 'rollbacks']++
    if (commits) this.#committedRowCount += rows.length
  }
}
