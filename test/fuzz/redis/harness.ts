import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { startRedis } from '../../../bench/systems/rate-limiter-flexible.ts'
import { defineHarness } from '../../harness/define-harness.ts'
import { integer, type Values } from '../../harness/options.ts'
import { clockSeed } from '../../harness/seeds.ts'
import { buildMutantBroker } from '../../process/crash/build-mutant.ts'
import { type BrokerProcess, startBroker } from '../../support/brokers/broker-process.ts'
import { RespSocket } from '../../support/clients/resp-socket.ts'
import { runUnchecked } from '../../support/runtime/child-process.ts'
import { freePorts } from '../../support/runtime/free-ports.ts'
import { builtFile } from '../../support/runtime/package-root.ts'
import { Comparison, Difference } from './comparison.ts'
import { REDIS_MUTANTS } from './mutants.ts'
import { OPERATIONS_PER_SESSION, type Servers, Session } from './session.ts'

const OPTIONS = {
  operations: integer('the number of commands, transactions and scripts', 1_000_000),
  seed: clockSeed,
  differences: integer('stop after this many differences', 1),
  context: integer('the number of commands to print before a difference', 0),
}

export const harness = defineHarness({
  details: 'Requires redis-server 7.0. Other versions have different error texts and number formats.',
  options: OPTIONS,
  async run(options) {
    const { stdout } = await runUnchecked('sh', ['-c', 'redis-server --version'])
    if (!stdout.includes(' v=7.0.')) {
      console.log('skipped: redis-server 7.0 is not installed')
      return process.env['MILLRACE_REQUIRE_CLIENTS'] !== '1'
    }
    const comparison = new Comparison()
    const differences = await withServers(builtFile('bin/millrace.cjs'), (servers) =>
      fuzz(options, servers, comparison),
    )
    for (const difference of differences) console.log(difference)
    for (const [name, count] of [...comparison.counts].sort())
      console.log(`${`${count}`.padStart(9)} ${name}`)
    console.log(`seed ${options.seed}: ${differences.length || 'no'} unexpected differences`)
    return differences.length === 0
  },
  mutants: (options) => ({
    list: REDIS_MUTANTS,
    async detect(mutant) {
      const entry = await buildMutantBroker(mutant)
      const [difference] = await withServers(entry, (servers) => fuzz(options, servers, new Comparison()))
      return difference?.replace(/\s+/g, ' ') ?? null
    },
  }),
})

/** Runs sessions with consecutive seeds. Resolves to a description of each difference. */
async function fuzz(
  options: Values<typeof OPTIONS>,
  servers: Servers,
  comparison: Comparison,
): Promise<string[]> {
  const differences: string[] = []
  const endSeed = options.seed + options.operations / OPERATIONS_PER_SESSION
  for (let seed = options.seed; seed < endSeed && differences.length < options.differences; seed++) {
    try {
      await new Session(seed, servers, comparison).run()
    } catch (error) {
      const where = `--seed ${seed} --operations ${OPERATIONS_PER_SESSION}`
      if (!(error instanceof Difference)) throw new Error(`the session failed (${where})`, { cause: error })
      differences.push(
        [...comparison.history.slice(-1 - options.context, -1), `${where}: ${error.message}`].join('\n'),
      )
    }
  }
  return differences
}

async function withServers<Result>(
  entry: string,
  use: (servers: Servers) => Promise<Result>,
): Promise<Result> {
  const directory = await mkdtemp(join(tmpdir(), 'millrace-redis-'))
  const redis = await startRedis(join(directory, 'redis'), 'off')
  const [port = 0] = await freePorts(1)
  let broker = null as BrokerProcess | null
  const restart = async (): Promise<void> => {
    await broker?.kill()
    broker = await startBroker({
      dataDirectory: join(directory, 'millrace'),
      program: [process.execPath, entry],
      settings: { 'resp.listener': `127.0.0.1:${port}` },
    })
  }
  try {
    // In its compact encodings, Redis returns fields and members in a defined order.
    const admin = await RespSocket.open('127.0.0.1', redis.port)
    await admin.call('CONFIG', 'SET', 'hash-max-listpack-value', '10000', 'zset-max-listpack-value', '10000')
    admin.close()
    await restart()
    return await use({ ports: [port, redis.port], restart })
  } catch (error) {
    console.log(broker?.log.slice(-4_000))
    throw error
  } finally {
    await Promise.all([broker?.kill(), redis.stop()])
    await rm(directory, { recursive: true })
  }
}
