import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { OUTBOX_SCHEMA } from '../../../../src/cli/outbox/outbox-schema.ts'
import { readEffects, TARGET } from '../../../support/checkers/outbox-effects.ts'
import { createTopic } from '../../../support/clients/create-topic.ts'
import { spawnRelay } from '../../../support/clients/relay-process.ts'
import { Postgres } from '../../../support/runtime/postgres.ts'
import { httpRequest } from '../../crash/http-request.ts'
import { checkEffects } from '../../crash/outbox/checker.ts'
import { LEDGER_SCHEMA, Writers } from '../../crash/outbox/writers.ts'
import type { Violation } from '../../crash/violations.ts'
import { eventually } from '../workloads/workload.ts'

interface OutboxPlan {
  readonly directory: string
  readonly bootstrap: string
  /** The HTTPS URL of each broker, with credentials. */
  readonly http: readonly string[]
  /** The pause between transactions. */
  readonly pauseMs: number
  readonly random: () => number
}

/** An application that writes outbox rows to PostgreSQL, and one relay that is never restarted. */
export interface OutboxLoad {
  /** Stops the load, and checks that every committed row was applied once. */
  finish(): Promise<{ readonly rowCount: number; readonly violations: readonly Violation[] }>
}

const STEP_MS_MAX = 120_000

/** Starts the load. The relay logs in as the other clients of the run do. */
export async function startOutboxLoad(plan: OutboxPlan): Promise<OutboxLoad> {
  const { bootstrap, http } = plan
  const postgres = await Postgres.start()
  const session = await postgres.connect()
  await session.query(OUTBOX_SCHEMA + LEDGER_SCHEMA)
  await createTopic(bootstrap, TARGET, http.length)
  await createQueue(http[0]!)
  const relay = spawnRelay(postgres.url(), http.map((url) => new URL(url).host).join())
  const writers = new Writers(() => postgres.url(), plan.random)
  writers.pauseMs = plan.pauseMs
  writers.start(1)
  return {
    async finish() {
      await writers.stop()
      const { rows } = await session.query<{ number: number }>('TABLE ledger')
      const committed = new Set(rows.map(({ number }) => number))
      const failure = await eventually(async () => {
        const { rowCount } = await session.query('TABLE millrace.outbox')
        if (rowCount !== 0) return `${rowCount} rows are still in the table`
        // The last fault may have left a partition without a leader.
        const effects = await readEffects(http[0]!, bootstrap).catch(String)
        if (typeof effects === 'string') return effects
        const violations = checkEffects(writers.rows, committed, effects)
        return violations.map(({ rule, detail }) => `${rule}: ${detail}`).join('; ') || null
      }, STEP_MS_MAX)
      await relay.kill('SIGKILL')
      await writeFile(join(plan.directory, 'relay.log'), (await relay.exited).stderr)
      await postgres.stop()
      const detail = committed.size === 0 ? 'no row was committed' : failure
      return { rowCount: committed.size, violations: detail === null ? [] : [{ rule: 'outbox', detail }] }
    },
  }
}

async function createQueue(address: string): Promise<void> {
  const failure = await eventually(async () => {
    const reply = await httpRequest(address, 'PUT', `queues/${TARGET}`, { body: {} })
    return reply !== null && reply.status < 300 ? null : JSON.stringify(reply)
  }, STEP_MS_MAX)
  if (failure !== null) throw new Error(`failed to create the queue ${TARGET}: ${failure}`)
}
