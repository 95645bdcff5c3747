import { CounterMachine } from '../../src/extensions/counters/state/counter-machine.ts'
import { IncrementDigest } from '../../src/extensions/counters/state/increment-aggregation.ts'
import { encodeBatch, RecordCursor } from '../../src/protocol/records.ts'
import { fakeServiceContext } from '../../test/support/fakes/service-context.ts'
import { httpLength, measureClosedLoop, openConnection } from './closed-loop.ts'
import { NatsConnection } from './nats-connection.ts'

/** A counter benchmark, passed to this program as a JSON argument. */
export type CountsTask =
  /** The counter state machine without a log. Records are spread evenly over `names` counters. */
  | { readonly kind: 'machine'; readonly names: number; readonly seconds: number }
  /** Durable increments over the network, with `concurrency` in flight across all connections. */
  | {
      readonly kind: 'http' | 'resp' | 'nats'
      readonly port: number
      readonly connections: number
      readonly concurrency: number
      readonly seconds: number
    }

export interface CountsOutcome {
  readonly countsPerSecond: number
  readonly p99Ms: number
}

const BATCH_RECORDS = 5_000
/** A prime stride, which visits the names in a non-sequential order. */
const STEP = 7_919
const STREAM = 'counts'

const task = JSON.parse(process.argv[2]!) as CountsTask

function measureMachine(names: number, seconds: number): CountsOutcome {
  const increment = Buffer.from('+1')
  const batches = Array.from({ length: Math.ceil(names / BATCH_RECORDS) }, (_none, batch) => {
    const nameOf = (index: number) => `user:${((batch * BATCH_RECORDS + index) * STEP) % names}`
    const records = Array.from({ length: BATCH_RECORDS }, (_record, index) => ({
      timestamp: 0,
      key: Buffer.from(nameOf(index)),
      value: increment,
    }))
    return encodeBatch({ records })
  })
  const machine = new CounterMachine()
  const context = fakeServiceContext()
  let digest = new IncrementDigest('bench', () => 0, false)
  const applyDigest = (): void => {
    for (const event of machine.consumeDigest(digest.partOf(0), context)!.events) machine.apply(event)
    digest = new IncrementDigest('bench', () => 0, false)
  }
  const countAll = (): void => {
    for (const batch of batches)
      for (const cursor = new RecordCursor(batch); cursor.next(); )
        if (!digest.add(cursor)) {
          applyDigest()
          digest.add(cursor)
        }
    applyDigest()
  }
  countAll()
  const startMs = performance.now()
  let rounds = 0
  for (; performance.now() - startMs < seconds * 1_000; rounds++) countAll()
  const countsPerSecond = (rounds * batches.length * BATCH_RECORDS * 1_000) / (performance.now() - startMs)
  return { countsPerSecond, p99Ms: 0 }
}

type Add = () => Promise<unknown>

async function openHttp(port: number): Promise<Add> {
  const send = await openConnection(port, httpLength)
  const body = '{"name":"hits","get":true}'
  const head = 'POST /v1/counters/bench HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Type: application/json\r\n'
  return () => send(`${head}Content-Length: ${body.length}\r\n\r\n${body}`)
}

async function openResp(port: number): Promise<Add> {
  const send = await openConnection(port, (prefix) => {
    if (!/^:\d+\r\n$/.test(prefix)) throw new Error(prefix)
    return prefix.length
  })
  return () => send('*2\r\n$12\r\nCOUNTER.INCR\r\n$10\r\nbench:hits\r\n')
}

async function openNats(port: number, index: number): Promise<Add> {
  const connection = await NatsConnection.open(port, `bench${index}`)
  if (index === 0) {
    const stream = { name: STREAM, subjects: [`${STREAM}.*`], storage: 'file', allow_msg_counter: true }
    await connection.request(connection.frameOf(`$JS.API.STREAM.CREATE.${STREAM}`, JSON.stringify(stream)))
  }
  const addition = connection.frameOf(`${STREAM}.hits`, '', ['Nats-Incr: +1'])
  return () => connection.request(addition)
}

async function measure(): Promise<CountsOutcome> {
  if (task.kind === 'machine') return measureMachine(task.names, task.seconds)
  const { concurrency, connections, kind, port, seconds } = task
  const open = { http: openHttp, resp: openResp, nats: openNats }[kind]
  const senders: Add[] = []
  for (let index = 0; index < connections; index++) senders.push(await open(port, index))
  const outcome = await measureClosedLoop(seconds, concurrency, (client) => senders[client % connections]!())
  return { countsPerSecond: outcome.responsesPerSecond, p99Ms: outcome.p99Ms }
}

console.log(JSON.stringify(await measure()))
process.exit(0)
