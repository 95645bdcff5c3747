import { cpSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { OUTBOX_SCHEMA } from '../../../src/cli/outbox/outbox-schema.ts'
import { findPostgres, findPythonWith } from '../../support/clients/external-clients.ts'
import { run } from '../../support/runtime/child-process.ts'
import { packageRoot } from '../../support/runtime/package-root.ts'
import { Postgres } from '../../support/runtime/postgres.ts'
import { testDirectory } from '../../support/runtime/test-directory.ts'

/** Kept between runs. */
const CACHE = join(packageRoot, 'dist/outbox-libraries')
const NPM_PACKAGES = {
  '@prisma/adapter-pg': '6.19.3',
  '@prisma/client': '6.19.3',
  '@types/pg': '8.23.1',
  'drizzle-kit': '0.31.11',
  'drizzle-orm': '0.45.4',
  knex: '3.3.0',
  kysely: '0.28.21',
  pg: '8.23.1',
  'pg-promise': '12.7.1',
  postgres: '4.4.0',
  'postgres-3': 'npm:postgres@3.4.12',
  prisma: '6.19.3',
  sequelize: '6.37.8',
  typeorm: '0.3.31',
}
const PIP_PACKAGES = [
  'alembic==1.20.1',
  'asyncpg==0.32.0',
  'Django==5.2.20',
  'django-tasks==0.12.0',
  'psycopg[binary,pool]==3.3.11',
  'psycopg2-binary==2.9.13',
  'pytest==8.4.2',
  'SQLAlchemy[asyncio]==2.1.10',
]

/** Prisma's native engines are not in its packages, so these files select the WebAssembly ones. */
const prismaFiles = (model: string) => ({
  'schema.prisma': `generator client {
      provider = "prisma-client"
      output = "prisma"
      engineType = "client"
      importFileExtension = "js"
    }
    datasource db {
      provider = "postgresql"
      url = env("DATABASE_URL")
    }
    model ${model} {
      id Int @id
    }`,
  'prisma.config.ts': `import { PrismaPg } from '@prisma/adapter-pg'
    import pg from 'pg'
    // The adapter cannot read the types "char", name and name[] of PostgreSQL's catalog.
    const { query } = pg.Pool.prototype
    pg.Pool.prototype.query = async function (...args) {
      const result = await query.apply(this, args)
      for (const field of result.fields ?? [])
        field.dataTypeID = { 18: 25, 19: 25, 1003: 1009 }[field.dataTypeID] ?? field.dataTypeID
      return result
    }
    const adapter = async () => new PrismaPg({ connectionString: process.env.DATABASE_URL, allowExitOnIdle: true })
    // Unlike the native engine, it also splits a script at every semicolon, even within quotes.
    Object.getPrototypeOf(await (await adapter()).connect()).executeScript = async function (script) {
      await this.underlyingDriver().query(script)
    }
    // A timer of the engine would delay each exit by a minute.
    const { setTimeout } = globalThis
    globalThis.setTimeout = (callback, ms, ...rest) => setTimeout(callback, ms, ...rest)[ms >= 10_000 ? 'unref' : 'ref']()
    export default { experimental: { adapter: true }, engine: 'js', adapter }`,
})

/** Each library has a way to run a transaction, objects that are outside one, and objects that need an adapter. */
const APPLICATION = `
import assert from 'node:assert/strict'
import { PrismaPg } from '@prisma/adapter-pg'
import { sql as drizzleSql } from 'drizzle-orm'
import { drizzle } from 'drizzle-orm/node-postgres'
import { drizzle as drizzleOnPostgresJs } from 'drizzle-orm/postgres-js'
import knex from 'knex'
import { Kysely, sql as kyselySql, PostgresDialect } from 'kysely'
import { fromDrizzle, fromKnex, fromKysely, Millrace, type OutboxConnection } from 'millrace-client'
import pg from 'pg'
import pgPromise from 'pg-promise'
import postgres from 'postgres'
import postgres3 from 'postgres-3'
import { QueryTypes, Sequelize, type Transaction } from 'sequelize'
import { DataSource } from 'typeorm'
import { PrismaClient } from './prisma/client.js'

interface Library {
  transact(work: (transaction: OutboxConnection) => Promise<void>): Promise<unknown>
  outside: OutboxConnection[]
  unsupported?: [object, RegExp]
}
const url = process.env.DATABASE_URL!
const pool = new pg.Pool({ connectionString: url })
const write = async (connection: OutboxConnection, number = 0) =>
  new Millrace().outbox(connection).jobs.enqueue('mail', [number, '? $1 é'])

const LIBRARIES: Record<string, () => Promise<Library>> = {
  async pg() {
    const client = await pool.connect()
    return {
      async transact(work) {
        await client.query('BEGIN')
        await work(client).then(() => client.query('COMMIT'), (error) => client.query('ROLLBACK').then(() => Promise.reject(error)))
      },
      outside: [client],
      unsupported: [pool, /pool.connect/],
    }
  },
  async 'pg-promise'() {
    const db = pgPromise()(url)
    await db.task((task) => assert.rejects(write(task), /not in a transaction/))
    return { transact: (work) => db.tx(work), outside: [db] }
  },
  async 'postgres.js 3'() {
    const sql = postgres3(url)
    return { transact: (work) => sql.begin(work), outside: [sql, await sql.reserve()] }
  },
  async 'postgres.js 4'() {
    const sql = postgres(url)
    return { transact: (work) => sql.begin((tx) => tx.savepoint(work)), outside: [sql, await sql.reserve()] }
  },
  async Prisma() {
    const prisma = new PrismaClient({ adapter: new PrismaPg({ connectionString: url }) })
    return { transact: (work) => prisma.$transaction((tx) => work(tx)), outside: [prisma, prisma.$extends({})] }
  },
  async TypeORM() {
    const source = await new DataSource({ type: 'postgres', url }).initialize()
    return { transact: (work) => source.transaction(work), outside: [source, source.manager, source.createQueryRunner()] }
  },
  async 'Drizzle on pg'() {
    const db = drizzle(pool)
    return {
      transact: (work) => db.transaction((tx) => work(fromDrizzle(tx, drizzleSql))),
      outside: [fromDrizzle(db, drizzleSql)],
      unsupported: [await db.transaction(async (tx) => tx), /fromDrizzle/],
    }
  },
  async 'Drizzle on postgres.js'() {
    const db = drizzleOnPostgresJs(postgres3(url) as never)
    return {
      transact: (work) => db.transaction((tx) => work(fromDrizzle(tx, drizzleSql))),
      outside: [fromDrizzle(db, drizzleSql)],
    }
  },
  async Knex() {
    const db = knex({ client: 'pg', connection: url })
    return {
      transact: (work) => db.transaction((trx) => work(fromKnex(trx))),
      outside: [fromKnex(db)],
      unsupported: [await db.transaction(), /fromKnex/],
    }
  },
  async Kysely() {
    const db = new Kysely<{ invoices: { id: number } }>({ dialect: new PostgresDialect({ pool }) })
    return {
      transact: (work) => db.transaction().execute((trx) => work(fromKysely(trx, kyselySql))),
      outside: [fromKysely(db, kyselySql)],
      unsupported: [await db.startTransaction().execute(), /fromKysely/],
    }
  },
  async Sequelize() {
    const sequelize = new Sequelize(url, { logging: false })
    const adapt = (transaction: Transaction | null): OutboxConnection => ({
      query: (text, bind) => sequelize.query(text, { bind, transaction, type: QueryTypes.SELECT }),
    })
    await assert.rejects(write(sequelize as never), /for Sequelize/)
    return {
      transact: (work) => sequelize.transaction((transaction) => work(adapt(transaction))),
      outside: [adapt(null)],
      unsupported: [await sequelize.transaction(), /for Sequelize/],
    }
  },
}

const { transact, outside, unsupported } = await LIBRARIES[process.argv[2]!]!()
let ended: OutboxConnection
await transact(async (transaction) => {
  ended = transaction
  await Promise.all([1, 2, 3].map((number) => write(transaction, number)))
})
await assert.rejects(write(ended!))
const declined = transact(async (transaction) => {
  await write(transaction)
  for (const connection of outside.filter((other) => other !== transaction))
    await assert.rejects(write(connection), /not in a transaction/)
  throw new Error('declined')
})
await assert.rejects(declined, /declined/)
for (const connection of outside) await assert.rejects(write(connection), /not in a transaction/)
if (unsupported) await assert.rejects(write(unsupported[0] as never), unsupported[1])
process.exit()`

const python = findPythonWith('ensurepip', 'python3-venv')
const PYTHON = join(CACHE, 'venv/bin/python')
const timeoutMs = 240_000
let postgres: Postgres
let databaseCount = 0

/** Creates a folder with `files`, in which `tool` runs a program. */
function createProject(files: Readonly<Record<string, string>>, database?: string) {
  const directory = testDirectory()
  const write = (added: typeof files) => {
    for (const [path, text] of Object.entries(added)) {
      mkdirSync(dirname(join(directory, path)), { recursive: true })
      writeFileSync(join(directory, path), text)
    }
  }
  write({ 'package.json': '{ "type": "module" }', ...files })
  symlinkSync(join(CACHE, 'node_modules'), join(directory, 'node_modules'))
  const environment = {
    DATABASE_URL: postgres.url(database),
    PYTHONPATH: directory,
    CHECKPOINT_DISABLE: '1',
    PRISMA_SCHEMA_ENGINE_BINARY: '/bin/false',
    PRISMA_QUERY_ENGINE_LIBRARY: '/bin/false',
  }
  const tool = async (program: string, ...args: string[]) =>
    (await run(program, args, { directory, environment, timeoutMs })).stdout
  const npx = (line: string) => tool(`node_modules/.bin/${line.split(' ')[0]}`, ...line.split(' ').slice(1))
  return { directory, write, tool, npx }
}

/** Creates a project with a database of its own. */
async function setUp(files: Readonly<Record<string, string>>, schema = OUTBOX_SCHEMA) {
  const name = `shop${++databaseCount}`
  const owner = await postgres.connect()
  await owner.query(`CREATE DATABASE ${name}`).finally(() => owner.end())
  const session = await postgres.connect(name)
  onTestFinished(() => session.end())
  await session.query(schema)
  const column = async (text: string) => (await session.query({ text, rowMode: 'array' })).rows.flat()
  return {
    ...createProject(files, name),
    name,
    column,
    payloads: () => column("SELECT body->'payload' FROM millrace.outbox ORDER BY id"),
    tables: () => column("SELECT tablename FROM pg_tables WHERE schemaname = 'public' ORDER BY 1"),
  }
}

/** Runs `migrate` between two inserts, and expects both rows and the relay's state. */
async function expectOutboxToSurvive(
  { column, payloads }: Awaited<ReturnType<typeof setUp>>,
  migrate: () => Promise<void>,
): Promise<void> {
  const insert = `INSERT INTO millrace.outbox (kind, target, body) VALUES ('job', 'mail', '{"payload": 1}')`
  await column(insert)
  const state = await column('SELECT * FROM millrace.outbox_state')
  await migrate()
  await column(insert)
  expect(await payloads()).toEqual([1, 1])
  expect(await column('SELECT * FROM millrace.outbox_state')).toEqual(state)
}

beforeAll(async () => {
  mkdirSync(CACHE, { recursive: true })
  if (!findPostgres().missing) postgres = await Postgres.start({ fsync: 'off' })
})
afterAll(() => postgres?.stop())

describe.skipIf(findPostgres().missing)('the outbox with JavaScript libraries', () => {
  let application: string

  beforeAll(async () => {
    writeFileSync(join(CACHE, 'package.json'), JSON.stringify({ dependencies: NPM_PACKAGES }))
    const install = ['install', '--no-audit', '--ignore-scripts', '--legacy-peer-deps']
    await run('npm', install, { directory: CACHE, timeoutMs })
    const sdk = join(CACHE, 'node_modules/millrace-client')
    rmSync(sdk, { force: true })
    symlinkSync(join(packageRoot, 'sdk/javascript'), sdk)
    const { directory, npx, tool } = createProject({ ...prismaFiles('Invoice'), 'app.ts': APPLICATION })
    await npx('prisma generate')
    // This checks that the SDK accepts each library's transaction type.
    const options = '--strict --skipLibCheck --module nodenext --target es2023 --types node'.split(' ')
    await tool(join(packageRoot, 'node_modules/.bin/tsc'), ...options, 'app.ts')
    application = join(directory, 'app.js')
  })

  it.each([
    'pg',
    'pg-promise',
    'postgres.js 3',
    'postgres.js 4',
    'Prisma',
    'TypeORM',
    'Drizzle on pg',
    'Drizzle on postgres.js',
    'Knex',
    'Kysely',
    'Sequelize',
  ])('writes only the rows of a committed transaction of %s, in order', async (library) => {
    const { tool, payloads } = await setUp({})
    await tool(process.execPath, application, library)
    expect(await payloads()).toEqual([1, 2, 3].map((number) => [number, '? $1 é']))
  })

  it('survives drizzle-kit', async () => {
    const schema = (table: string) => `export const ${table} = pgTable('${table}', { id: integer() })\n`
    const tables = `import { integer, pgTable } from 'drizzle-orm/pg-core'\n${schema('invoices')}`
    const project = await setUp({
      'schema.ts': tables,
      'drizzle.config.ts': `export default
        { dialect: 'postgresql', schema: 'schema.ts', dbCredentials: { url: process.env.DATABASE_URL } }`,
    })
    await expectOutboxToSurvive(project, async () => {
      for (const command of ['generate', 'migrate']) await project.npx(`drizzle-kit ${command}`)
      project.write({ 'schema.ts': tables + schema('orders') })
      await project.npx('drizzle-kit push --force')
      expect(await project.tables()).toEqual(['invoices', 'orders'])
    })
  })

  it("survives Prisma's db push", async () => {
    const project = await setUp(prismaFiles('Invoice'))
    await expectOutboxToSurvive(project, async () => {
      await project.npx('prisma db push --skip-generate')
      project.write(prismaFiles('Order'))
      await project.npx('prisma db push --skip-generate --accept-data-loss')
      expect(await project.tables()).toEqual(['Order'])
    })
  })

  // The WebAssembly engine has no shadow database, which `migrate diff` and a second `migrate dev` need.
  it("survives Prisma's migrate dev and migrate reset", async () => {
    const project = await setUp(prismaFiles('Invoice'))
    await expectOutboxToSurvive(project, async () => {
      await project.npx('prisma migrate dev --name invoices --skip-generate')
      await project.npx('prisma migrate reset --force --skip-generate')
      expect(await project.tables()).toEqual(['Invoice', '_prisma_migrations'])
    })
  })

  it("is created by Prisma's migrate deploy, and survives a reset that repeats the migration", async () => {
    const project = await setUp(
      { ...prismaFiles('Invoice'), 'migrations/0_outbox/migration.sql': OUTBOX_SCHEMA },
      '',
    )
    await project.npx('prisma migrate deploy')
    await expectOutboxToSurvive(
      project,
      async () => void (await project.npx('prisma migrate reset --force --skip-generate')),
    )
  })
})

describe.skipIf(findPostgres().missing || python.missing)('the outbox with Python libraries', () => {
  beforeAll(async () => {
    await run(python.command ?? 'python3', ['-m', 'venv', join(CACHE, 'venv')], { timeoutMs })
    const packages = [join(packageRoot, 'sdk/python'), ...PIP_PACKAGES]
    await run(PYTHON, ['-m', 'pip', 'install', '--quiet', ...packages], { timeoutMs })
  })

  it('writes only the rows of committed transactions of psycopg, asyncpg, SQLAlchemy and Django', async () => {
    const { directory, tool } = await setUp({})
    cpSync(join(packageRoot, 'test/sdk/outbox/connections.py'), join(directory, 'connections.py'))
    await tool(PYTHON, '-m', 'pytest', '--tb=short', 'connections.py')
  })

  it("survives Alembic's autogenerate", async () => {
    const project = await setUp({})
    const alembic = (...args: string[]) => project.tool(PYTHON, '-m', 'alembic', ...args)
    await alembic('init', 'migrations')
    project.write({
      'migrations/env.py': `import os, sqlalchemy as sa
from alembic import context
metadata = sa.MetaData()
sa.Table("invoices", metadata, sa.Column("id", sa.Integer))
with sa.create_engine(os.environ["DATABASE_URL"].replace("postgres", "postgresql+psycopg", 1)).begin() as connection:
    context.configure(connection, target_metadata=metadata)
    context.run_migrations()`,
    })
    await expectOutboxToSurvive(project, async () => {
      await alembic('revision', '--autogenerate')
      await alembic('upgrade', 'head')
      expect(await project.tables()).toEqual(['alembic_version', 'invoices'])
      await alembic('downgrade', 'base')
    })
  })

  const guide = readFileSync(join(packageRoot, 'docs/guides/django.md'), 'utf8')
  it.each([
    ['RunPython(create_outbox)', 'as in docs/guides/django.md'],
    ['RunSQL(Path(__file__).with_name("outbox.sql").read_text())', 'which sends it as one script'],
  ])("is created by Django's %s, %s, and survives later commands", async (operation) => {
    const project = await setUp(
      {
        'shop/models.py': 'from django.db import models\nclass Invoice(models.Model): pass',
        'shop/migrations/__init__.py': '',
        'shop/migrations/outbox.sql': OUTBOX_SCHEMA,
        'shop/migrations/0001_outbox.py': `${/^from pathlib.*?(?=```)/ms.exec(guide)![0]}
from django.db import migrations
class Migration(migrations.Migration):
    operations = [migrations.${operation}]`,
      },
      '',
    )
    project.write({
      'settings.py': `INSTALLED_APPS = ["shop"]
DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", "NAME": "${project.name}",
    "USER": "postgres", "HOST": "127.0.0.1", "PORT": ${postgres.port}}}`,
    })
    const manage = (line: string) =>
      project.tool(PYTHON, '-m', 'django', ...line.split(' '), '--settings=settings')
    await manage('migrate')
    await expectOutboxToSurvive(project, async () => {
      for (const line of ['makemigrations shop', 'migrate', 'flush --no-input']) await manage(line)
      expect(await project.tables()).toEqual(['django_migrations', 'shop_invoice'])
    })
  })
})
