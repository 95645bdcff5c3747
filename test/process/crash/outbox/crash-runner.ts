import { appendFileSync } from 'node:fs'
import { join } from 'node:path'
import type pg from 'pg'
import { OUTBOX_SCHEMA } from '../../../../src/cli/outbox/outbox-schema.ts'
import { readEffects, TARGET } from '../../../support/checkers/outbox-effects.ts'
import { createTopic } from '../../../support/clients/create-topic.ts'
import { spawnRelay } from '../../../support/clients/relay-process.ts'
import { seededRandom } from '../../../support/data/seeded-random.ts'
import type { Child } from '../../../support/runtime/child-process.ts'
import { Postgres } from '../../../support/runtime/postgres.ts'
import { sleep } from '../../../support/runtime/wait.ts'
import { clusterServer } from '../brokers-under-test.ts'
import { CrashingBroker, type MillraceCrashPlan } from '../crashing-broker.ts'
import { httpRequest } from '../http-request.ts'
import type { Violation } from '../violations.ts'
import { checkEffects } from './checker.ts'
import { LEDGER_SCHEMA, Writers } from './writers.ts'

const ROUND_ROWS = 2_000
const VICTIMS = ['relay', 'broker', 'postgres'] as const
const POLL_MS = 20
const KILL_DELAY_MS_MAX = 50
const STEP_MS_MAX = 180_000
/** Records reach their topic after their rows are deleted, so only a lasting gap is a loss. */
const LOSS_MS = 30_000

/**
 * Commits 2,000 rows per round, and meanwhile kills the active relay, brokers or PostgreSQL in turn. `entry` is the
 * script of a mutated relay.
 */
export async function runOutboxRounds(plan: MillraceCrashPlan, entry?: string) {
  const { directory, seed } = plan
  const postgres = await Postgres.start()
  try {
    const brokers = await CrashingBroker.start(directory, await clusterServer(directory, {}, 3, seed))
    const run = new OutboxRun(plan, postgres, await postgres.connect(), brokers, entry)
    return await run.run().finally(() => run.stop())
  } finally {
    await postgres.stop()
  }
}

class OutboxRun {
  readonly #plan: MillraceCrashPlan
  readonly #postgres: Postgres
  readonly #brokers: CrashingBroker
  readonly #entry: string | undefined
  readonly #random: () => number
  readonly #writers: Writers
  readonly #relays = new Map<string, Child>()
  readonly #exits: Violation[] = []
  #session: pg.Client

  constructor(
    plan: MillraceCrashPlan,
    postgres: Postgres,
    session: pg.Client,
    brokers: CrashingBroker,
    entry?: string,
  ) {
    this.#plan = plan
    this.#postgres = postgres
    this.#session = session
    this.#brokers = brokers
    this.#entry = entry
    this.#random = seededRandom(plan.seed)
    this.#writers = new Writers(postgres, seededRandom(plan.seed + 1))
  }

  async run() {
    const { rounds, log } = this.#plan
    const { bootstrap, http } = this.#brokers
    await this.#session.query(OUTBOX_SCHEMA + LEDGER_SCHEMA)
    await createTopic(bootstrap, TARGET, 3)
    await poll('the queue exists', async () => {
      const reply = await httpRequest(http[0]!, 'PUT', `queues/${TARGET}`, { body: {} })
      return reply !== null && reply.status < 300
    })
    for (const name of ['relay-1', 'relay-2']) this.#startRelay(name)
    const kills = { relayKills: 0, brokerKills: 0, postgresKills: 0, killsWithRowsWaiting: 0 }
    for (let round = 1; round <= rounds; round++) {
      const victim = VICTIMS[(round - 1) % VICTIMS.length]!
      const threshold = (await this.#count('ledger')) + (this.#random() * ROUND_ROWS) / 4
      const writing = this.#writers.write(ROUND_ROWS)
      await poll(
        'the relay applies the rows of this round',
        async () => (await this.#count('ledger')) - (await this.#count('millrace.outbox')) > threshold,
      )
      await sleep(this.#random() * KILL_DELAY_MS_MAX)
      const waiting = await this.#count('millrace.outbox')
      await this.#killAndRestart(victim)
      kills[`${victim}Kills`]++
      if (waiting > 0) kills.killsWithRowsWaiting++
      await writing
      log?.(`round ${round} of ${rounds}: killed ${victim} with ${waiting} rows in the table`)
    }
    await poll('the table is empty', async () => (await this.#count('millrace.outbox')) === 0)
    const counts = { ...kills, ...this.#writers.counts, committedRows: await this.#count('ledger') }
    return { counts, violations: [...(await this.#check()), ...this.#exits] }
  }

  async stop(): Promise<void> {
    this.#writers.isStopped = true
    for (const relay of this.#relays.values()) await relay.kill('SIGKILL')
    await this.#brokers.stop()
  }

  #startRelay(name: string): void {
    const relay = spawnRelay(
      `${this.#postgres.url()}?application_name=${name}`,
      this.#brokers.http.join(),
      this.#entry,
    )
    this.#relays.set(name, relay)
    void relay.exited.then(({ stderr }) => {
      appendFileSync(join(this.#plan.directory, `${name}.log`), stderr)
      if (!relay.process.killed) this.#exits.push({ rule: 'relay-exited', detail: stderr })
    })
  }

  async #killAndRestart(victim: (typeof VICTIMS)[number]): Promise<void> {
    if (victim === 'broker') await this.#brokers.killAndRestart(this.#random)
    else if (victim === 'postgres') {
      await this.#postgres.kill()
      await this.#postgres.restart()
      this.#session = await this.#postgres.connect()
    } else {
      const sql =
        "SELECT application_name FROM pg_locks JOIN pg_stat_activity USING (pid) WHERE locktype = 'advisory'"
      const name: string = await poll(
        'a relay is active',
        async () => (await this.#session.query(sql)).rows[0]?.application_name,
      )
      await this.#relays.get(name)!.kill('SIGKILL')
      this.#startRelay(name)
    }
  }

  async #check(): Promise<readonly Violation[]> {
    const { bootstrap, http } = this.#brokers
    const { rows } = await this.#session.query<{ number: number }>('TABLE ledger')
    const committed = new Set(rows.map(({ number }) => number))
    const endMs = performance.now() + LOSS_MS
    return poll('the effects are readable', async () => {
      const violations = checkEffects(this.#writers.rows, committed, await readEffects(http[0]!, bootstrap))
      return (violations[0]?.rule !== 'lost' || performance.now() > endMs) && violations
    })
  }

  async #count(table: string): Promise<number> {
    return (await this.#session.query(`SELECT count(*)::integer FROM ${table}`)).rows[0].count
  }
}

/** Resolves to the first truthy result of `read`. Ignores its errors until the timeout. */
async function poll<Value>(label: string, read: () => Promise<Value | false>): Promise<Value> {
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
