import { join } from 'node:path'
import type pg from 'pg'
import { OUTBOX_SCHEMA } from '../../../../src/cli/outbox/outbox-schema.ts'
import { run } from '../../../support/runtime/child-process.ts'
import { type PgBouncer, type Postgres, postgresProgram } from '../../../support/runtime/postgres.ts'
import { sleep } from '../../../support/runtime/wait.ts'
import type { CrashingBroker } from '../crashing-broker.ts'
import { type RelayOptions, Relays } from './relays.ts'
import { LEDGER_SCHEMA, Writers } from './writers.ts'

export const DATABASE = 'shop'
export const STEP_MS_MAX = 180_000
const RELAY_COUNT = 2
const POLL_MS = 20

/** The application under test: its database, writers and relays. The faults replace its parts. */
export class Deployment {
  postgres: Postgres
  /** While this is set, the relays and the writers connect through it. */
  pooler: PgBouncer | null = null
  readonly brokers: CrashingBroker
  readonly directory: string
  readonly relayOptions: RelayOptions
  readonly relays: Relays
  readonly writers: Writers
  /** The rows that the relay removed between a backup of Millrace and its restore. Their effects may be lost. */
  readonly removedAfterBackup = new Set<number>()
  #session: pg.Client | undefined

  constructor(
    postgres: Postgres,
    brokers: CrashingBroker,
    directory: string,
    entry: string,
    random: () => number,
  ) {
    this.postgres = postgres
    this.brokers = brokers
    this.directory = directory
    this.relayOptions = { http: brokers.http.join(), entry, logFile: join(directory, 'relays.log') }
    this.relays = new Relays(this.relayOptions)
    this.writers = new Writers(() => this.url, random)
  }

  get url(): string {
    return (this.pooler ?? this.postgres).url(DATABASE)
  }

  async start(): Promise<void> {
    await psql(this.postgres.url(), '-c', `CREATE DATABASE ${DATABASE}`)
    await this.query(OUTBOX_SCHEMA + LEDGER_SCHEMA)
    this.relays.start(this.url, RELAY_COUNT)
    this.writers.start()
  }

  /** Restarts the relays and the writers with the current URL. */
  async redeploy(): Promise<void> {
    await Promise.all([this.relays.stop('SIGTERM'), this.writers.stop()])
    this.relays.start(this.url, RELAY_COUNT)
    this.writers.start()
  }

  async stop(): Promise<void> {
    await this.relays.stop('SIGKILL')
    const writing = this.writers.stop()
    await this.pooler?.stop()
    await this.postgres.stop()
    await writing
  }

  /** Runs a statement without the pooler. Repeats it in a new session if a fault has ended the last one. */
  async query<Result extends pg.QueryResultRow>(sql: string): Promise<Result[]> {
    const result = await this.#session?.query<Result>(sql).catch(() => this.#session!.end())
    if (result) return result.rows
    this.#session = await this.postgres.connect(DATABASE)
    return (await this.#session.query<Result>(sql)).rows
  }

  /** Counts the rows that the database has committed, and those of them that are still in the outbox. */
  async rowCounts(): Promise<{ committed: number; waiting: number }> {
    const [counts] = await this.query<{ committed: number; waiting: number }>(
      'SELECT (SELECT count(*) FROM ledger)::integer AS committed, count(*)::integer AS waiting FROM millrace.outbox',
    )
    return counts!
  }

  /** Returns the numbers of the committed rows that are no longer in the outbox. */
  async removedRows(): Promise<Set<number>> {
    const rows = await this.query<{ number: number }>(`TABLE ledger EXCEPT
      SELECT coalesce(body->>'payload', body->>'value', body->>'name')::integer FROM millrace.outbox`)
    return new Set(rows.map(({ number }) => number))
  }

  /** Runs a `millrace` command against the cluster and the database. Resolves to its stderr. */
  async millrace(...args: readonly string[]): Promise<string> {
    const { entry, http } = this.relayOptions
    const environment = {
      DATABASE_URL: this.url,
      MILLRACE_HTTP: http,
      MILLRACE_BOOTSTRAP: this.brokers.bootstrap,
    }
    return (await run(process.execPath, [entry, ...args], { environment, timeoutMs: STEP_MS_MAX })).stderr
  }

  /** Returns a check for whether the relays have removed `extraCount` more rows than are committed now. */
  async progressCheck(extraCount: number): Promise<() => Promise<boolean>> {
    const end = (await this.rowCounts()).committed + extraCount
    return async () => {
      const { committed, waiting } = await this.rowCounts()
      return committed - waiting > end
    }
  }

  async awaitProgress(extraCount: number): Promise<void> {
    await poll('the relay applies new rows', await this.progressCheck(extraCount))
  }
}

/** Runs psql, which stops at the first error. */
export async function psql(url: string, ...args: readonly string[]): Promise<void> {
  await run(postgresProgram('psql'), [url, '-Xq', '-v', 'ON_ERROR_STOP=1', ...args], {
    timeoutMs: STEP_MS_MAX,
  })
}

/** Resolves to the first truthy result of `read`. Ignores its errors until the timeout. */
export async function poll<Value>(label: string, read: () => Promise<Value | false>): Promise<Value> {
  let cause: unknown
  for (const endMs = performance.now() + STEP_MS_MAX; performance.now() < endMs; await sleep(POLL_MS)) {
    try {
      const value = await read()
      if (value) return value
    } catch (error) {
      cause = error
    }
  }
  throw new Error(`timed out after ${STEP_MS_MAX} ms waiting until ${label}`, { cause })
}
