import { mkdtemp, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { systemEnvironment } from '../../src/base/environment.ts'
import { silentLogger } from '../../src/base/logger.ts'
import { BrokerOptions } from '../../src/broker/options/broker-options.ts'
import { Broker } from '../../src/broker/startup/broker.ts'
import { percentile } from '../../test/support/checkers/statistics.ts'
import { wordCountService } from '../../test/support/fakes/word-count-service.ts'

/** A service framework benchmark, passed to this program as a JSON argument. */
export interface ServiceTask {
  readonly directory: string
  /** Each client keeps one command in flight. */
  readonly clients: number
  readonly seconds: number
  /** Distinct words to store before the restart. */
  readonly keys: number
}

export interface ServiceOutcome {
  readonly commandsPerSecond: number
  /** CPU time of the whole process, in µs. */
  readonly cpuPerCommand: number
  readonly p99Ms: number
  /** Time from broker start to the first response after all keys are replayed. */
  readonly replaySeconds: number
}

const WARM_UP_MS = 1_000
const FILL_CONCURRENCY = 2_000
const SAMPLE_EVERY = 64

const task = JSON.parse(process.argv[2]!) as ServiceTask
const directory = await mkdtemp(join(task.directory, 'services-'))
const service = wordCountService(1)

function startBroker(): Promise<Broker> {
  const options = BrokerOptions.from({ 'log.dirs': directory, listeners: 'PLAINTEXT://127.0.0.1:0' })
  return Broker.start({ options, environment: systemEnvironment, logger: silentLogger, services: [service] })
}

async function add(word: string): Promise<void> {
  const reply = await service.port.submit('all', { kind: 'add', word, by: 1 })
  if ('rejected' in reply) throw new Error(`refused: ${reply.rejected}`)
}

/** Adds words concurrently until `nextWord` returns null. */
async function addAll(concurrency: number, nextWord: (client: number) => string | null): Promise<void> {
  const client = async (index: number): Promise<void> => {
    for (let word = nextWord(index); word !== null; word = nextWord(index)) await add(word)
  }
  await Promise.all(Array.from({ length: concurrency }, (_, index) => client(index)))
}

async function measureCommands() {
  const latencies: number[] = []
  let count = 0
  let isDone = false
  const client = async (index: number): Promise<void> => {
    for (let iteration = 0; !isDone; iteration++) {
      const startMs = performance.now()
      await add(`client ${index}, word ${iteration % 100}`)
      count++
      if (count % SAMPLE_EVERY === 0) latencies.push(performance.now() - startMs)
    }
  }
  const clients = Array.from({ length: task.clients }, (_, index) => client(index))
  const wait = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))
  await wait(WARM_UP_MS)
  const before = { count, ms: performance.now(), cpu: process.cpuUsage() }
  latencies.length = 0
  await wait(task.seconds * 1000)
  const commands = count - before.count
  const seconds = (performance.now() - before.ms) / 1000
  const cpu = process.cpuUsage(before.cpu)
  isDone = true
  await Promise.all(clients)
  return {
    commandsPerSecond: commands / seconds,
    cpuPerCommand: (cpu.user + cpu.system) / commands,
    p99Ms: percentile(latencies, 0.99),
  }
}

let broker = await startBroker()
const measured = await measureCommands()
let words = 0
await addAll(FILL_CONCURRENCY, () => (words < task.keys ? `word ${words++}` : null))
await broker.close()
const startMs = performance.now()
broker = await startBroker()
const reply = await service.port.query('all', { word: 'word 0' })
if ('rejected' in reply || reply.count !== 1) throw new Error(`not replayed: ${JSON.stringify(reply)}`)
const replaySeconds = (performance.now() - startMs) / 1000
await broker.close()
await rm(directory, { recursive: true })
console.log(JSON.stringify({ ...measured, replaySeconds } satisfies ServiceOutcome))
process.exit(0)
