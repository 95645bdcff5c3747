import { mkdir } from 'node:fs/promises'
import { run, startChild } from '../../test/support/runtime/child-process.ts'
import { freePorts } from '../../test/support/runtime/free-ports.ts'
import type { Peer } from './broker-under-test.ts'
import { installPackages } from './npm-packages.ts'

const VERSIONS = { 'rate-limiter-flexible': '11.6.2', ioredis: '6.2.0' }
const START_MS = 10_000

/** The install directory and whether Redis is installed, or why the library is unavailable. */
type Prepared = { readonly directory: string; readonly hasRedis: boolean } | { readonly missing: string }

/** Installs rate-limiter-flexible and ioredis into the benchmark cache if needed. */
export async function prepareRateLimiterFlexible(): Promise<Prepared> {
  const fetched = await installPackages('rate-limiter-flexible', VERSIONS)
  return 'missing' in fetched ? fetched : { ...fetched, hasRedis: await hasRedis() }
}

/** Whether redis-server is installed. */
export async function hasRedis(): Promise<boolean> {
  return await run('redis-server', ['--version']).then(
    () => true,
    () => false,
  )
}

/**
 * Starts Redis with AOF persistence. `everysec` matches the durability of Millrace rate limits, and `always`
 * that of counters. `off` disables persistence.
 */
export async function startRedis(
  dataDirectory: string,
  fsync: 'everysec' | 'always' | 'off' = 'everysec',
): Promise<Pick<Peer, 'port' | 'pid' | 'stop'>> {
  await mkdir(dataDirectory, { recursive: true })
  const [port = 0] = await freePorts(1)
  const address = ['--port', String(port), '--bind', '127.0.0.1', '--dir', dataDirectory]
  const durable = ['--save', '', ...(fsync === 'off' ? [] : ['--appendonly', 'yes', '--appendfsync', fsync])]
  const ready = { pattern: /Ready to accept connections/, withinMs: START_MS }
  const { child } = await startChild('redis-server', [...address, ...durable], ready)
  return { port, pid: child.process.pid!, stop: () => child.kill('SIGKILL') }
}
