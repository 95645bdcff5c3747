import { once } from 'node:events'
import { connect } from 'node:net'
import { join } from 'node:path'
import { RespSocket } from '../../test/support/clients/resp-socket.ts'
import { uniqueName } from '../../test/support/data/unique-names.ts'
import { freePorts } from '../../test/support/runtime/free-ports.ts'
import { commandsOf, LOADS, setUpOf, withoutLoad } from '../load/redis-command-loads.ts'
import { eventLoopSeconds } from '../process-stats.ts'
import type { Section } from '../report/result.ts'
import { startRedis } from '../systems/rate-limiter-flexible.ts'
import { Samples } from './measurement-collector.ts'
import type { Plan, Suite, SuiteOutput } from './suite.ts'

const SIZES = [200, 2_000]
const REPETITIONS_PER_PIPELINE = 200
/** The CPU time of the warm-up, and of the measurement, on Millrace. Redis needs no warm-up. */
const MEASURED_SECONDS = 0.25
const RATIO_MAX = 5
const END = 'end-of-pipeline'

/** Times every Redis command beside Redis. The variable REDIS_LOADS selects loads with a regular expression. */
export const redisCommandsSuite: Suite = {
  name: 'redis-commands',
  title: 'Every Redis command',
  isWithoutKafka: true,
  run: runRedisCommands,
}

interface Server {
  readonly port: number
  readonly pid: number
}

async function runRedisCommands(plan: Plan): Promise<SuiteOutput> {
  const directory = () => join(plan.directory, uniqueName('redis-commands'))
  const [port = 0] = await freePorts(1)
  const redis = await startRedis(directory(), 'off')
  const settings = { 'resp.listener': `127.0.0.1:${port}` }
  const broker = await plan.ours.start({ dataDirectory: directory(), settings })
  const ours = { port, pid: broker.pid }
  const samples = new Samples()
  try {
    const [ourNames, theirNames] = await Promise.all([commandNamesOf(ours), commandNamesOf(redis)])
    const missing = withoutLoad(ourNames.filter((name) => theirNames.includes(name)))
    if (missing.length > 0) throw new Error(`add a load to redis-command-loads.ts for ${missing.join(', ')}`)
    const selection = new RegExp(process.env['REDIS_LOADS'] ?? '')
    const loads = LOADS.filter((load) => selection.test(load) && ourNames.includes(load.split(/;? /)[0]!))
    const seconds = MEASURED_SECONDS * plan.scale
    for (let run = 0; run < plan.runs; run++)
      for (const load of loads)
        for (const size of SIZES) {
          if (size === SIZES[0]) await microsecondsOf(ours, load, size, seconds)
          samples.add('ours', `${size} ${load}`, await microsecondsOf(ours, load, size, seconds))
          samples.add('theirs', `${size} ${load}`, await microsecondsOf(redis, load, size, seconds / 8))
        }
    return { sections: SIZES.map((size) => sectionOf(samples, loads, size)) }
  } finally {
    await broker.kill()
    await redis.stop()
  }
}

async function commandNamesOf({ port }: Server): Promise<string[]> {
  const client = await RespSocket.open('127.0.0.1', port)
  const { items } = await client.call('COMMAND').finally(() => client.close())
  return items.map((command) => command.items[0]!.text!.toUpperCase())
}

/** Repeats a load on fresh data until the server has used `seconds` of CPU. Returns the CPU time per command. */
async function microsecondsOf(server: Server, load: string, size: number, seconds: number): Promise<number> {
  const socket = connect(server.port, '127.0.0.1').setNoDelay().setEncoding('latin1')
  await once(socket, 'connect')
  const chunks: AsyncIterator<string> = socket[Symbol.asyncIterator]()
  const pipeline = async (commands: readonly string[][]): Promise<void> => {
    socket.write([...commands, ['ECHO', END]].map(encode).join(''), 'latin1')
    for (let tail = ''; !tail.endsWith(`${END}\r\n`); ) {
      const { done, value } = await chunks.next()
      tail = tail.slice(-32) + value
      const error = done ? 'the connection closed' : /^-[A-Z].*/m.exec(tail)?.[0]
      if (error !== undefined) throw new Error(`the load '${load}' failed: ${error}`)
    }
  }
  try {
    // The first repetition fills caches.
    await pipeline([...setUpOf(load, size), ...commandsOf(load, 0, -1)])
    const startSeconds = eventLoopSeconds(server.pid)
    let serial = 0
    const repeat = () => commandsOf(load, (++serial * 7_919) % size, serial)
    while (eventLoopSeconds(server.pid) - startSeconds < seconds)
      await pipeline(Array.from({ length: REPETITIONS_PER_PIPELINE }, repeat).flat())
    return ((eventLoopSeconds(server.pid) - startSeconds) * 1e6) / (serial * load.split(';').length)
  } finally {
    socket.destroy()
  }
}

function encode(args: readonly string[]): string {
  return `*${args.length}\r\n${args.map((arg) => `$${arg.length}\r\n${arg}\r\n`).join('')}`
}

function sectionOf(samples: Samples, loads: readonly string[], size: number): Section {
  return {
    title: `CPU time per command with ${size} elements`,
    reference: 'Redis without persistence',
    rows: loads.map((load) => ({
      what: `\`${load}\``,
      unit: 'µs',
      ...samples.figures(`${size} ${load}`, 'ours', 'theirs'),
      bars: [{ of: 'ratio', atMost: RATIO_MAX }],
    })),
    notes: [
      `One connection sends pipelines of ${REPETITIONS_PER_PIPELINE} repetitions. The time is that of the server's main ` +
        `thread. The keyspace has ${size} keys, and the string has ${10 * size} bytes. \`@\` is an element or key that ` +
        'exists, `#` is its index, and `$` is a new name. Millrace fsyncs each write before it replies.',
    ],
  }
}
