import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { dataDirectoryIn } from '../../../support/brokers/broker-cluster.ts'
import { INSERT_ROWS } from '../../../support/checkers/outbox-effects.ts'
import { run } from '../../../support/runtime/child-process.ts'
import { PgBouncer, type Postgres, postgresProgram } from '../../../support/runtime/postgres.ts'
import { sleep } from '../../../support/runtime/wait.ts'
import { DATABASE, type Deployment, poll, psql, STEP_MS_MAX } from './deployment.ts'
import { Relays } from './relays.ts'

/** The pause of each writer, except just before a fault. It keeps a long run's effects small enough to check. */
export const QUIET_PAUSE_MS = 800
const BURST_ROWS_MAX = 500
const KILL_DELAY_MS_MAX = 50
/** A failover can skip 32 IDs. More lost rows than that make the new server use IDs again. */
const LOST_ROWS_MIN = 100
const CLONE = 'staging'
/** How long a clone's relay runs before production's relays continue, and again after that. */
const CLONE_RUN_MS = 1_000
/** In the order in which the writers and the relays lock them, which avoids a deadlock. */
const TABLES = 'ledger, millrace.outbox_state, millrace.outbox'

/** Injects a fault, and resolves to a description of its variant when PostgreSQL is usable again. */
type Inject = (deployment: Deployment, random: () => number) => Promise<string>

/** After these faults, the relays must continue without an operator. */
const HARMLESS_FAULTS = {
  'kill-relay': kill(killActiveRelay),
  'kill-broker': kill(({ brokers }, random) => brokers.killAndRestart(random)),
  'kill-postgres': kill(({ postgres }) => postgres.kill().then(() => postgres.restart())),
  'kill-pgbouncer': killPooler,
  'clone-dump': clone(startDumpClone),
  'clone-files': clone(startFileClone),
} satisfies Record<string, Inject>

/** These faults undo committed transactions, including those of the relay. */
const ROLLBACK_FAULTS = {
  'failover-same-address': failover(true),
  'failover-new-address': failover(false),
  'restore-recreate': restoreDump('recreate'),
  'restore-clean': restoreDump('clean'),
  'restore-data-only': restoreDump('data-only'),
  'restore-base-backup': restoreBaseBackup,
} satisfies Record<string, Inject>

export const INJECTORS = { ...HARMLESS_FAULTS, ...ROLLBACK_FAULTS, 'restore-millrace': restoreMillrace }
export type OutboxFault = keyof typeof INJECTORS
export const OUTBOX_FAULTS = Object.keys(INJECTORS) as OutboxFault[]

export function isHarmless(fault: OutboxFault): boolean {
  return fault in HARMLESS_FAULTS
}

export function isRollback(fault: OutboxFault): boolean {
  return fault in ROLLBACK_FAULTS
}

/** Runs `work` at a random time while the writers run at full speed. */
async function inBurst<Result>(deployment: Deployment, random: () => number, work: () => Promise<Result>) {
  deployment.writers.pauseMs = 0
  await deployment.awaitProgress(random() * BURST_ROWS_MAX)
  await sleep(random() * KILL_DELAY_MS_MAX)
  return await work()
}

function kill(killAndRestart: (deployment: Deployment, random: () => number) => Promise<unknown>): Inject {
  return (deployment, random) =>
    inBurst(deployment, random, async () => {
      const { waiting } = await deployment.rowCounts()
      deployment.writers.pauseMs = QUIET_PAUSE_MS
      await killAndRestart(deployment, random)
      return `${waiting} rows in the table`
    })
}

async function killActiveRelay(deployment: Deployment): Promise<void> {
  const [active] = await deployment.query<{ pid: number }>(
    `SELECT split_part(relay, '/', 2)::integer AS pid FROM millrace.outbox_state`,
  )
  await deployment.relays.stop('SIGKILL', active!.pid)
  deployment.relays.start(deployment.url, 1)
}

/** The pooler stays in use for the following faults, until a failover to a new address. */
async function killPooler(deployment: Deployment, random: () => number): Promise<string> {
  if (deployment.pooler === null) {
    // With fewer server connections than clients, the relays and the writers share sessions.
    deployment.pooler = await PgBouncer.start(deployment.postgres, { default_pool_size: '9' })
    await deployment.redeploy()
    await deployment.awaitProgress(0)
  }
  const { pooler } = deployment
  return await kill(() => pooler.kill().then(() => pooler.restart()))(deployment, random)
}

/**
 * Takes a backup under full load, and then lets the relay apply the rows in it and newer ones. In half of the cases the
 * relays are suspended during the backup, so that it has a backlog of several batches.
 */
async function backUpAndMoveOn<Backup>(
  deployment: Deployment,
  random: () => number,
  backUp: () => Promise<Backup>,
) {
  const withBacklog = () =>
    deployment.relays.whileSuspended(async () => {
      await poll(
        'the table has a backlog',
        async () => (await deployment.rowCounts()).waiting > LOST_ROWS_MIN,
      )
      return await backUp()
    })
  const backup = await inBurst(deployment, random, random() < 0.5 ? withBacklog : backUp)
  await deployment.awaitProgress(LOST_ROWS_MIN)
  return backup
}

/** Kills the server, and makes `successor` the application's server. */
async function replaceServer(
  deployment: Deployment,
  successor: Postgres,
  keepsAddress: boolean,
): Promise<void> {
  const { postgres } = deployment
  deployment.writers.pauseMs = QUIET_PAUSE_MS
  await postgres.kill()
  await postgres.stop()
  // Until the move, clients that follow `deployment.url` must not reach the successor.
  if (keepsAddress) await successor.moveTo(postgres.port)
  deployment.postgres = successor
}

function failover(keepsAddress: boolean): Inject {
  return async (deployment, random) => {
    const replica = await deployment.postgres.replica()
    // With its natural lag, the replica may miss no batch or only a part of one.
    const isPaused = random() < 0.75
    if (isPaused)
      await backUpAndMoveOn(deployment, random, async () => {
        await replica.catchUp(deployment.postgres)
        await replica.pause()
      })
    else await inBurst(deployment, random, async () => {})
    await replaceServer(deployment, replica, keepsAddress)
    await replica.promote()
    if (!keepsAddress) {
      await deployment.pooler?.stop()
      deployment.pooler = null
      await deployment.redeploy()
    }
    return isPaused ? 'a paused replica' : 'a streaming replica'
  }
}

async function restoreBaseBackup(deployment: Deployment, random: () => number): Promise<string> {
  const copy = await backUpAndMoveOn(deployment, random, () => deployment.postgres.copy())
  await replaceServer(deployment, copy, true)
  return 'at the same address'
}

/** Writes a script with pg_dump, and returns its path. */
async function dump({ postgres, directory }: Deployment, ...flags: readonly string[]): Promise<string> {
  const file = join(directory, 'dump.sql')
  const args = [postgres.url(DATABASE), '--no-sync', '--file', file, ...flags]
  await run(postgresProgram('pg_dump'), args, { timeoutMs: STEP_MS_MAX })
  return file
}

/**
 * The relays run throughout. The writers do so only if the restore is one transaction, because their rows would
 * otherwise collide with the restored ones.
 */
function restoreDump(method: 'recreate' | 'clean' | 'data-only'): Inject {
  return async (deployment, random) => {
    const { postgres, writers } = deployment
    const flags = method === 'recreate' ? [] : [`--${method}`]
    const file = await backUpAndMoveOn(deployment, random, () => dump(deployment, ...flags))
    const isAtomic = random() < 0.5
    writers.pauseMs = QUIET_PAUSE_MS
    if (!isAtomic) await writers.stop()
    const args = isAtomic ? ['--single-transaction'] : []
    if (method === 'recreate')
      await psql(
        postgres.url(),
        '-c',
        `DROP DATABASE ${DATABASE} (FORCE)`,
        '-c',
        `CREATE DATABASE ${DATABASE}`,
      )
    else if (method === 'data-only') args.push('-c', `TRUNCATE ${TABLES}`)
    else if (isAtomic) args.push('-c', `LOCK ${TABLES}`)
    await psql(postgres.url(DATABASE), ...args, '-f', file)
    if (!isAtomic) writers.start()
    return isAtomic ? 'in one transaction' : 'statement by statement'
  }
}

/** Replaces the cluster with its backup, at the same addresses. The relays and the writers run throughout. */
async function restoreMillrace(deployment: Deployment, random: () => number): Promise<string> {
  const { brokers, directory, writers, removedAfterBackup } = deployment
  const repository = join(directory, 'backup')
  const removedBefore = await deployment.removedRows()
  await deployment.millrace('backup', 'create', repository)
  await inBurst(deployment, random, async () => {
    writers.pauseMs = QUIET_PAUSE_MS
    await brokers.restart(async () => {
      for (let id = 1; id <= brokers.http.length; id++)
        await rm(dataDirectoryIn(directory, id), { recursive: true })
      await deployment.millrace('backup', 'restore', repository, '--data', dataDirectoryIn(directory, 1))
      for (const number of await deployment.removedRows())
        if (!removedBefore.has(number)) removedAfterBackup.add(number)
    })
  })
  await deployment.millrace('cluster', 'health', '--brokers', String(brokers.http.length), '--wait', '2m')
  await rm(repository, { recursive: true })
  return 'at the same addresses'
}

interface Clone {
  readonly server: Postgres
  readonly database: string
  remove(): Promise<void>
}

async function startDumpClone(deployment: Deployment): Promise<Clone> {
  const { postgres: server } = deployment
  const file = await dump(deployment)
  await psql(server.url(), '-c', `CREATE DATABASE ${CLONE}`)
  await psql(server.url(CLONE), '-f', file)
  return { server, database: CLONE, remove: () => psql(server.url(), '-c', `DROP DATABASE ${CLONE} (FORCE)`) }
}

async function startFileClone({ postgres }: Deployment): Promise<Clone> {
  const server = await postgres.copy()
  return { server, database: DATABASE, remove: () => server.stop() }
}

/**
 * Runs a relay on a copy that has rows of its own. In half of the cases production's relays are suspended until that
 * relay has decided, so that the copy has missed no batch.
 */
function clone(startClone: (deployment: Deployment) => Promise<Clone>): Inject {
  return async (deployment, random) => {
    const { writers, relayOptions, directory } = deployment
    const relays = new Relays({ ...relayOptions, logFile: join(directory, 'clone-relays.log') })
    const start = async (): Promise<Clone> => {
      writers.pauseMs = QUIET_PAUSE_MS
      const copy = await startClone(deployment)
      const session = await copy.server.connect(copy.database)
      await session.query(INSERT_ROWS, [JSON.stringify(writers.nextRows(CLONE))]).finally(() => session.end())
      relays.start(copy.server.url(copy.database), 1)
      await poll(
        "the clone's relay starts",
        async () => relays.logCount('stopped') + relays.logCount('relaying'),
      )
      await sleep(CLONE_RUN_MS)
      return copy
    }
    const isSuspended = random() < 0.5
    try {
      const copy = await inBurst(
        deployment,
        random,
        isSuspended ? () => deployment.relays.whileSuspended(start) : start,
      )
      await sleep(CLONE_RUN_MS)
      await relays.stop('SIGTERM')
      await copy.remove()
    } finally {
      await relays.stop('SIGKILL')
      deployment.relays.exits.push(...relays.exits)
    }
    return `production's relays ${isSuspended ? 'suspended' : 'running'}`
  }
}
