import { existsSync } from 'node:fs'
import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { run, startChild } from '../../test/support/runtime/child-process.ts'
import { freePorts } from '../../test/support/runtime/free-ports.ts'
import type { Peer } from './broker-under-test.ts'
import { benchCache } from './kafka.ts'

/** The Go module of the NATS server, at the first version with counters. It builds with Go 1.24. */
const MODULE = 'github.com/nats-io/nats-server/v2@v2.12.0'
const directory = join(benchCache, 'nats-server')
const program = join(directory, 'nats-server')
/** Timeout for downloading and building the NATS server, which compiles several hundred files. */
const FETCH_MS = 600_000
const START_MS = 10_000

/** Builds the NATS server with Go if needed. Returns why it is unavailable, or null on success. */
export async function prepareNats(): Promise<string | null> {
  if (existsSync(program)) return null
  await mkdir(directory, { recursive: true })
  try {
    await run('go', ['install', MODULE], { timeoutMs: FETCH_MS, environment: { GOBIN: directory } })
    return null
  } catch (error) {
    return `the NATS server could not be built: ${(error as Error).message.split('\n', 1)[0]}`
  }
}

/** Starts NATS JetStream with an fsync per message, to match the durability of Millrace counters. */
export async function startNats(dataDirectory: string): Promise<Pick<Peer, 'port' | 'stop'>> {
  await mkdir(dataDirectory, { recursive: true })
  const [port = 0] = await freePorts(1)
  const config = join(dataDirectory, 'nats.conf')
  await writeFile(
    config,
    `listen: "127.0.0.1:${port}"\njetstream { store_dir: "${dataDirectory}", sync_interval: always }\n`,
  )
  const ready = { pattern: /Server is ready/, from: 'stderr', withinMs: START_MS } as const
  const { child } = await startChild(program, ['-c', config], ready)
  return { port, stop: () => child.kill('SIGKILL') }
}
