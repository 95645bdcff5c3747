import { InvalidRequestError } from '../errors.ts'
import { shared } from '../package-copies.ts'

type Values = (string | null)[]
type Query = (text: string, values: Values) => PromiseLike<unknown>
type SqlTag<Statement> = (strings: TemplateStringsArray, ...values: unknown[]) => Statement

/**
 * Your open PostgreSQL transaction in pg, pg-promise, TypeORM, postgres.js or Prisma. For other libraries, use
 * `fromDrizzle`, `fromKnex` or `fromKysely`, or an object whose `query` resolves to the statement's rows.
 * A function is called once for each row, without a check that it runs in a transaction.
 */
export type OutboxConnection =
  | { query(text: string, values: Values): PromiseLike<unknown> }
  | { unsafe(text: string, values: Values): PromiseLike<unknown> }
  | { $queryRawUnsafe(text: string, ...values: Values): PromiseLike<unknown> }
  | Query

/**
 * Makes an INSERT ... SELECT write only if an earlier statement gave its transaction an ID. Otherwise the statement
 * assigns the ID, so a second run succeeds if, and only if, both share a transaction. PostgreSQL has no way to
 * detect a transaction block within one prepared statement.
 */
const IF_IN_TRANSACTION =
  ' WHERE CASE WHEN pg_current_xact_id_if_assigned() IS NULL THEN pg_current_xact_id() IS NULL ELSE true END' +
  ' RETURNING true AS inserted'
const PLACEHOLDER = /\$\d/g
const SEQUELIZE_ADVICE =
  "{ query: (text, bind) => sequelize.query(text, { bind, transaction, type: 'SELECT' }) } for Sequelize"
/** The argument to pass instead of an object that has one of these properties. */
const ADVICE = {
  idleCount: 'the client from pool.connect() on which you ran BEGIN, because a pool would bypass it',
  $with: 'fromDrizzle(tx, sql) for Drizzle',
  queryBuilder: 'fromKnex(trx) for Knex',
  selectFrom: 'fromKysely(trx, sql) for Kysely',
  getQueryInterface: SEQUELIZE_ADVICE,
  afterCommit: SEQUELIZE_ADVICE,
}

/** The latest insert of each transaction. Without a queue, a row could overtake one that needs a second run. */
const lastInserts = shared('outbox-inserts', new WeakMap<object, Promise<void>>())

/** Adapts a Drizzle transaction for `millrace.outbox`. Import `sql` from `drizzle-orm`. */
export function fromDrizzle<Statement>(
  tx: { execute(statement: NoInfer<Statement>): PromiseLike<unknown> },
  sql: SqlTag<Statement>,
): OutboxConnection {
  requireTag(sql, 'fromDrizzle', 'drizzle-orm')
  return checked(tx, (text, values) => tx.execute(sql(templateOf(text), ...values)))
}

/** Adapts a Knex transaction for `millrace.outbox`. */
export function fromKnex(trx: { raw(text: string, values: Values): PromiseLike<unknown> }): OutboxConnection {
  return checked(trx, (text, values) => trx.raw(text.replace(PLACEHOLDER, '?'), values))
}

/** Adapts a Kysely transaction for `millrace.outbox`. Import `sql` from `kysely`. */
export function fromKysely<Transaction extends object>(
  trx: Transaction,
  sql: SqlTag<{ execute(trx: NoInfer<Transaction>): PromiseLike<unknown> }>,
): OutboxConnection {
  requireTag(sql, 'fromKysely', 'kysely')
  return checked(trx, (text, values) => sql(templateOf(text), ...values).execute(trx))
}

function requireTag(sql: unknown, adapter: string, source: string): void {
  if (typeof sql !== 'function')
    throw new InvalidRequestError(`${adapter} needs sql from ${source} as its second argument`)
}

function templateOf(text: string): TemplateStringsArray {
  const strings = text.split(PLACEHOLDER)
  return Object.assign(strings, { raw: [...strings] })
}

/** Throws for pg's pool and for an object that needs an adapter. Runs no statement. */
export function rejectUnsupported(connection: unknown): void {
  // Prisma's client has a property for each of the application's models.
  if ('$queryRawUnsafe' in Object(connection)) return
  for (const [property, advice] of Object.entries(ADVICE))
    if (property in Object(connection))
      throw new InvalidRequestError(`the outbox needs your transaction: pass ${advice}`)
}

/** Returns a function that runs an INSERT ... SELECT of one row through `connection`. */
export function inserterOf(connection: OutboxConnection): Query {
  rejectUnsupported(connection)
  if (Object(connection) === connection) {
    if ('$queryRawUnsafe' in connection)
      return checked(connection, (text, values) => connection.$queryRawUnsafe(text, ...values))
    if ('unsafe' in connection) return checked(connection, (text, values) => connection.unsafe(text, values))
    if ('query' in connection && typeof connection.query === 'function')
      return checked(connection, (text, values) => connection.query(text, values))
    if (typeof connection === 'function') return connection
  }
  throw new InvalidRequestError(
    'the outbox needs your transaction: pass that of pg, postgres.js, Prisma or TypeORM, or an object with query(text, values)',
  )
}

/** Returns a function that inserts nothing and rejects if `query` does not run in an open transaction. */
function checked(transaction: object, query: Query): Query {
  async function insert(text: string, values: Values): Promise<void> {
    if (isIdleInTransaction(transaction)) return void (await query(text, values))
    for (let run = 0; run < 2; run++) if (hasRow(await query(text + IF_IN_TRANSACTION, values))) return
    throw new InvalidRequestError(
      'the outbox row was not written, because the connection is not in a transaction: pass the object of your open transaction instead of a pool, and await the call before you commit',
    )
  }
  return (text, values) => {
    const start = () => insert(text, values)
    const inserted = lastInserts.get(transaction)?.then(start, start) ?? start()
    lastInserts.set(transaction, inserted)
    return inserted.finally(
      () => lastInserts.get(transaction) === inserted && lastInserts.delete(transaction),
    )
  }
}

/** Recent versions of pg report their state, which saves the second run. It is stale while a statement runs. */
function isIdleInTransaction(client: { readyForQuery?: boolean; getTransactionStatus?(): unknown }): boolean {
  return client.readyForQuery === true && client.getTransactionStatus?.() === 'T'
}

function hasRow(result: unknown): boolean {
  const rows: unknown = Array.isArray(result) ? result : Object(result).rows
  if (Array.isArray(rows) && rows.length <= 1) return rows.length === 1
  throw new InvalidRequestError(
    "cannot check that the outbox row was written: query(text, values) must resolve to the statement's rows, or to { rows }",
  )
}
