import { ZERO_UUID } from '../../src/base/uuid.ts'
import { loadCompression } from '../../src/protocol/compression.ts'
import { encodeBatch } from '../../src/protocol/records.ts'
import { percentile } from '../../test/support/checkers/statistics.ts'
import { patternBytes } from '../../test/support/data/unique-names.ts'
import { openAll } from './open-connections.ts'
import { parseResponse, prepareRequest, type Request } from './wire-connection.ts'
import type { LoadControl, ProduceOutcome, ProduceTask } from './wire-load-task-types.ts'

const VERSION = 9
const TIMEOUT_MS = 60_000
/** Minimum number of distinct keyed batches. More are built if needed to cover all keys. */
const KEYED_BATCHES = 16

/** Produces batches round-robin over the connections, in a closed loop or at a fixed rate. */
export async function produceLoad(task: ProduceTask, control: LoadControl): Promise<ProduceOutcome> {
  const connections = await openAll(task.port, task.connections)
  await loadCompression()
  const requests = prepareRequests(task)
  const latencies = new LatencySamples()
  await control.ready()
  const startMs = performance.now()
  const batches = await new Promise<number>((resolve, reject) => {
    let sent = 0
    let acknowledged = 0
    let isStopping = false
    const isDone = (): boolean => isStopping || sent === task.batches
    const send = (): void => {
      const request = requests[sent % requests.length]!
      const connection = connections[sent % connections.length]!
      sent++
      const sentMs = performance.now()
      connection.send(request, (frame) => {
        latencies.add(performance.now() - sentMs)
        const code = errorCodeOf(frame)
        if (code !== 0) reject(new Error(`error ${code} on produce`))
        acknowledged++
        if (acknowledged === sent && isDone()) resolve(acknowledged)
        else if (task.batchesPerSecond === undefined && !isDone()) send()
      })
    }
    for (const connection of connections)
      connection.onClose(() => reject(new Error('the broker closed a connection')))
    control.stopped.then(() => {
      isStopping = true
      if (acknowledged === sent) resolve(acknowledged)
    })
    if (task.batchesPerSecond === undefined) {
      for (let index = 0; index < task.inFlight && !isDone(); index++) send()
    } else {
      const perMs = task.batchesPerSecond / 1000
      const timer = setInterval(() => {
        const due = (performance.now() - startMs) * perMs
        while (sent < due && sent - acknowledged < task.inFlight && !isDone()) send()
        if (isDone()) clearInterval(timer)
      }, 5)
    }
  })
  const seconds = (performance.now() - startMs) / 1000
  for (const connection of connections) connection.close()
  const records = batches * task.batchRecords
  return {
    records,
    bytes: records * task.recordBytes,
    seconds,
    p50: latencies.at(0.5),
    p99: latencies.at(0.99),
  }
}

const SAMPLES_MAX = 100_000

/** Latency samples, evenly downsampled to bound memory. */
class LatencySamples {
  readonly #values: number[] = []
  #every = 1
  #count = 0

  add(ms: number): void {
    if (this.#count++ % this.#every !== 0) return
    this.#values.push(ms)
    if (this.#values.length < SAMPLES_MAX) return
    this.#every *= 2
    for (let index = 0; index * 2 < SAMPLES_MAX; index++) this.#values[index] = this.#values[index * 2]!
    this.#values.length = SAMPLES_MAX / 2
  }

  at(quantile: number): number {
    return percentile(this.#values, quantile)
  }
}

function prepareRequests(task: ProduceTask): Request[] {
  const { batchRecords, keys } = task
  const distinctBatches = keys === undefined ? 1 : Math.max(KEYED_BATCHES, Math.ceil(keys / batchRecords))
  const batches = Array.from({ length: distinctBatches }, (_, index) => batchOf(task, index))
  const count = Math.max(task.partitions, batches.length)
  return Array.from({ length: count }, (_, index) => {
    const partition = { index: index % task.partitions, records: batches[index % batches.length]! }
    return prepareRequest('Produce', VERSION, {
      transactionalId: null,
      acks: -1,
      timeoutMs: TIMEOUT_MS,
      topicData: [{ name: task.topic, topicId: ZERO_UUID, partitionData: [partition] }],
    })
  })
}

const ONE = Buffer.from('+1')
const INCREMENT_HEADERS = [{ key: 'counter.incr', value: ONE }]

function batchOf(task: ProduceTask, batch: number): Buffer {
  const { adds, batchRecords, recordBytes, keys, compression } = task
  const pattern = adds === 'by value' ? ONE : patternBytes(adds === undefined ? recordBytes : 0)
  const valueAt = (index: number): Buffer =>
    compression === undefined ? pattern : textBytes(recordBytes, batch * batchRecords + index)
  const timestamp = Date.now()
  const keyOf = (index: number): Buffer | null =>
    keys === undefined ? null : Buffer.from(`key-${(batch * batchRecords + index) % keys}`)
  return encodeBatch({
    records: Array.from({ length: batchRecords }, (_, index) => ({
      timestamp,
      key: keyOf(index),
      value: valueAt(index),
      ...(adds === 'by header' && { headers: INCREMENT_HEADERS }),
    })),
    ...(compression !== undefined && { compression }),
  })
}

const WORDS = 'order,item,price,count,name,street,city,user,paid,open,true,false,null,EUR,2026,id'.split(',')

/** Generates `count` bytes of compressible, log-like text that differs for each seed. */
function textBytes(count: number, seed: number): Buffer {
  let state = Math.imul(seed + 1, 0x9e3779b1)
  let text = ''
  while (text.length < count) {
    state = (Math.imul(state, 1664525) + 1013904223) | 0
    text += `"${WORDS[(state >>> 24) % WORDS.length]}":${(state >>> 8) & 0xfff},`
  }
  return Buffer.from(text.slice(0, count), 'latin1')
}

function errorCodeOf(frame: Buffer): number {
  return parseResponse('Produce', VERSION, frame).responses[0]!.partitionResponses[0]!.errorCode
}
