import pg from 'pg'
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest'
import { Millrace, type OutboxConnection } from '../../../sdk/javascript/src/node-client.ts'
import { OUTBOX_SCHEMA } from '../../../src/cli/outbox/outbox-schema.ts'
import { findPostgres } from '../../support/clients/external-clients.ts'
import { Postgres } from '../../support/runtime/postgres.ts'

const NO_TRANSACTION = 'not in a transaction'
const write = (connection: OutboxConnection, payload = 0) =>
  new Millrace().outbox(connection).jobs.enqueue('mail', payload)

describe.skipIf(findPostgres().missing)("the JavaScript SDK's check for a transaction", () => {
  let postgres: Postgres
  let owner: pg.Client
  let client: pg.Client
  const payloads = async () =>
    (await owner.query("SELECT body->'payload' AS value FROM millrace.outbox ORDER BY id")).rows.map(
      ({ value }) => value,
    )

  beforeAll(async () => {
    postgres = await Postgres.start({ fsync: 'off' })
    owner = await postgres.connect()
    await owner.query(`${OUTBOX_SCHEMA}; CREATE USER app;
      GRANT USAGE ON SCHEMA millrace TO app; GRANT INSERT ON millrace.outbox TO app`)
    client = await postgres.connect('postgres', 'app')
  })
  afterAll(() => postgres?.stop())
  beforeEach(async () => void (await owner.query('DELETE FROM millrace.outbox')))

  describe.each<[string, () => OutboxConnection]>([
    ["pg's client", () => client],
    ['a wrapper', () => ({ query: async (text, values) => (await client.query(text, values)).rows })],
  ])('with %s', (_, connect) => {
    it('writes concurrent rows once and in order, even if BEGIN is not awaited', async () => {
      const connection = connect()
      await Promise.all([client.query('BEGIN'), ...[1, 2, 3].map((number) => write(connection, number))])
      await client.query('COMMIT')
      expect(await payloads()).toEqual([1, 2, 3])
    })

    it('writes no row before BEGIN, or after a ROLLBACK that is not awaited', async () => {
      await expect(write(connect())).rejects.toThrow(NO_TRANSACTION)
      await client.query('BEGIN')
      await write(connect())
      void client.query('ROLLBACK')
      await expect(write(connect())).rejects.toThrow(NO_TRANSACTION)
      expect(await payloads()).toEqual([])
    })
  })

  it('writes no row through a wrapper of a pool', async () => {
    const pool = new pg.Pool({ connectionString: postgres.url(), max: 1 })
    const wrapper = { query: (text: string, values: unknown[]) => pool.query(text, values) }
    await expect(write(wrapper).finally(() => pool.end())).rejects.toThrow(NO_TRANSACTION)
    expect(await payloads()).toEqual([])
  })
})
