import { median } from '../../test/support/checkers/statistics.ts'
import { uniqueName } from '../../test/support/data/unique-names.ts'
import { WireLoad } from '../load/wire-load.ts'
import type { FetchTask, ProduceTask } from '../load/wire-load-task-types.ts'
import { threadSeconds } from '../process-stats.ts'
import type { Curve, Row, Section } from '../report/result.ts'
import { RunningPeer, settleDisk } from '../systems/running-broker.ts'
import { Samples } from './measurement-collector.ts'
import { dropCaches } from './startup-time.ts'
import type { Plan, Suite, SuiteOutput } from './suite.ts'

const RECORD_BYTES = 1024
/** Every request carries one 100 KiB batch. */
const BATCH_RECORDS = 100
const BATCH_BYTES = RECORD_BYTES * BATCH_RECORDS
/** The fetch size fits five batches but not six, so all responses have the same size. */
const FETCH_BATCHES = 5
const FETCH_BYTES = Math.floor(BATCH_BYTES * (FETCH_BATCHES + 0.5))
const LOG_BYTES = [1e6, 1e7, 1e8, 1e9, 1e10]
const CONNECTIONS = [1, 10, 100, 1_000]
const PARTITIONS = [...CONNECTIONS, 10_000]
/** Together with the prefill, gives each of 1,000 partitions two fetches' worth of batches. */
const PRODUCED_BATCHES = 8_000
const FILLED_BATCHES = 2
const MANY_PARTITIONS = 1_000
const FILLED_BATCHES_OF_MANY = 9
const FETCHED_BYTES = 1.5e9
/** Bytes appended when measuring the effect of log size. */
const GROWTH_BYTES = 200e6
const IN_FLIGHT = 32
const LOG_READERS = 8
const PARTITIONS_OF_MANY_CONNECTIONS = 4
const CLIENT_PARTITIONS = [1, 10, 100, 1_000]
const CLIENT_BYTES = 500e6
/**
 * Target for the highest cost divided by the lowest. The single-partition case writes only one file and is
 * excluded.
 */
const COST_RATIO_MAX = { log: 1.2, partitions: 1.3, connections: 1.2 } as const

/** A variable that should not affect the cost per record. */
type Dimension = 'log' | 'partitions' | 'connections'
type Direction = 'produce' | 'fetch'

/** Checks that CPU per record stays constant as log size, partition count and connection count grow. */
export const flatSuite: Suite = { name: 'flat', title: 'Scalability', run: runFlat }

async function runFlat(plan: Plan): Promise<SuiteOutput> {
  const samples = new Samples()
  const peer = await RunningPeer.start(plan.ours, plan.directory)
  try {
    await warmUp(peer, plan)
    await measureCounts('partitions', peer, plan, samples)
    await measureCounts('connections', peer, plan, samples)
    await measureClient(peer, plan, samples)
    await measureLogs(peer, plan, samples)
  } finally {
    await peer.remove()
  }
  return { sections: sections(plan, samples), curves: curves(samples) }
}

async function warmUp(peer: RunningPeer, plan: Plan): Promise<void> {
  const topic = uniqueName('warm-up')
  await peer.createTopic(topic, 4)
  await measureCost(peer, produceTask(peer, topic, { partitions: 4, bytes: 2e9 * plan.scale }))
  await measureCost(peer, fetchTask(peer, topic, { partitions: 4, bytes: 4e9 * plan.scale }))
  await peer.deleteTopic(topic)
}

interface LoadOptions {
  readonly partitions?: number
  readonly connections?: number
  readonly inFlight?: number
  readonly bytes: number
  /** Fetch start positions, as fractions of the partition's length. */
  readonly from?: readonly number[]
}

function produceTask({ port }: RunningPeer, topic: string, options: LoadOptions): ProduceTask {
  const { partitions = 1, connections = 1, inFlight = IN_FLIGHT, bytes } = options
  const batches = Math.max(inFlight, Math.ceil(bytes / BATCH_BYTES))
  const sizes = { recordBytes: RECORD_BYTES, batchRecords: BATCH_RECORDS }
  return { mode: 'produce', port, topic, partitions, connections, inFlight, batches, ...sizes }
}

function fetchTask({ port }: RunningPeer, topic: string, options: LoadOptions): FetchTask {
  const { partitions = 1, connections = 1, inFlight = IN_FLIGHT, bytes, from = [0] } = options
  const sizes = { partitionBytes: FETCH_BYTES, bytes }
  return { mode: 'fetch', port, topic, partitions, connections, inFlight, from, ...sizes }
}

interface Cost {
  /** Broker CPU, microseconds. */
  readonly perRecord: number
  readonly recordsPerSecond: number
}

/** Runs a load and measures broker CPU from the first request to the last response. */
async function measureCost(peer: RunningPeer, task: ProduceTask | FetchTask): Promise<Cost> {
  const generator = await WireLoad.prepare(task)
  const cpuBefore = threadSeconds(peer.pid)
  generator.start()
  const { records, seconds } = await generator.done()
  const cpu = threadSeconds(peer.pid) - cpuBefore
  return { perRecord: (cpu / records) * 1e6, recordsPerSecond: records / seconds }
}

async function measureLogs(peer: RunningPeer, plan: Plan, samples: Samples): Promise<void> {
  const sizes = LOG_BYTES.map((nominal) => ({ nominal, bytes: nominal * plan.scale }))
  const largest = sizes.at(-1)!
  const large = await filledTopic(peer, largest.bytes)
  await dropCaches()
  // The dropped pages are now free and costly to touch again, which would penalize only the first logs.
  await settleDisk()
  const growth = { bytes: GROWTH_BYTES * plan.scale }
  for (let run = 0; run < plan.runs; run++) {
    plan.log(`flat: writing to logs, run ${run + 1} of ${plan.runs}`)
    for (const size of sizes) {
      const topic = size === largest ? large : await filledTopic(peer, size.bytes)
      add(samples, 'log', 'produce', size.nominal, await measureCost(peer, produceTask(peer, topic, growth)))
      if (topic === large) await settleDisk()
      else await peer.deleteTopic(topic)
    }
  }
  const topics: string[] = []
  for (const size of sizes) topics.push(size === largest ? large : await filledTopic(peer, size.bytes))
  await measureCost(
    peer,
    fetchTask(peer, large, {
      bytes: largest.bytes,
      inFlight: LOG_READERS,
      from: startPositions(LOG_READERS),
    }),
  )
  for (let run = 0; run < plan.runs; run++) {
    plan.log(`flat: reading from logs, run ${run + 1} of ${plan.runs}`)
    for (const [index, { nominal }] of sizes.entries()) {
      const read = {
        bytes: FETCHED_BYTES * plan.scale,
        inFlight: LOG_READERS,
        from: startPositions(LOG_READERS),
      }
      add(samples, 'log', 'fetch', nominal, await measureCost(peer, fetchTask(peer, topics[index]!, read)))
    }
  }
  for (const topic of topics) await peer.deleteTopic(topic)
}

/** Spaces readers evenly, so that none benefits from data that another has pulled into the CPU cache. */
function startPositions(readers: number): number[] {
  return Array.from({ length: readers }, (_, reader) => reader / readers)
}

async function filledTopic(peer: RunningPeer, bytes: number): Promise<string> {
  const topic = uniqueName('log')
  await peer.createTopic(topic, 1)
  await measureCost(peer, produceTask(peer, topic, { bytes, inFlight: 8 }))
  await settleDisk()
  return topic
}

async function measureCounts(
  dimension: 'partitions' | 'connections',
  peer: RunningPeer,
  plan: Plan,
  samples: Samples,
): Promise<void> {
  for (let run = 0; run < plan.runs; run++) {
    plan.log(`flat: ${dimension}, run ${run + 1} of ${plan.runs}`)
    for (const count of sizesOf(dimension)) {
      const partitions = dimension === 'partitions' ? count : PARTITIONS_OF_MANY_CONNECTIONS
      const connections = dimension === 'connections' ? count : 1
      const topic = uniqueName(dimension)
      await peer.createTopic(topic, partitions)
      const isMany = partitions > MANY_PARTITIONS
      const filled = partitions * (isMany ? FILLED_BATCHES_OF_MANY : FILLED_BATCHES)
      await measureCost(peer, produceTask(peer, topic, { partitions, bytes: filled * BATCH_BYTES }))
      const written = isMany ? partitions : PRODUCED_BATCHES * plan.scale
      const write = { partitions, connections, bytes: written * BATCH_BYTES }
      add(samples, dimension, 'produce', count, await measureCost(peer, produceTask(peer, topic, write)))
      await settleDisk()
      const read = {
        partitions,
        connections,
        bytes: FETCHED_BYTES * plan.scale,
        from: startPositions(IN_FLIGHT),
      }
      add(samples, dimension, 'fetch', count, await measureCost(peer, fetchTask(peer, topic, read)))
      await peer.deleteTopic(topic)
    }
  }
}

/** Measures a client with default settings, whose batches shrink as the partition count grows. */
async function measureClient(peer: RunningPeer, plan: Plan, samples: Samples): Promise<void> {
  for (const partitions of CLIENT_PARTITIONS) {
    const topic = uniqueName('client')
    await peer.createTopic(topic, partitions)
    const recordCount = Math.ceil((CLIENT_BYTES * plan.scale) / RECORD_BYTES)
    const cpuBefore = threadSeconds(peer.pid)
    const seconds = await plan.load.produce({
      bootstrap: peer.bootstrap,
      topic,
      recordCount,
      recordBytes: RECORD_BYTES,
    })
    const cpu = threadSeconds(peer.pid) - cpuBefore
    samples.add(`client ${partitions}`, 'cost', (cpu / recordCount) * 1e6)
    samples.add(`client ${partitions}`, 'rate', recordCount / seconds / 1000)
    await peer.deleteTopic(topic)
  }
}

function add(samples: Samples, dimension: Dimension, direction: Direction, size: number, cost: Cost): void {
  samples.add(`${dimension} ${direction} ${size}`, 'cost', cost.perRecord)
  samples.add(`${dimension} ${direction} ${size}`, 'rate', cost.recordsPerSecond / 1000)
}

const DIRECTIONS: readonly Direction[] = ['produce', 'fetch']
const DIMENSIONS: readonly Dimension[] = ['log', 'partitions', 'connections']

function sizesOf(dimension: Dimension): readonly number[] {
  return { log: LOG_BYTES, partitions: PARTITIONS, connections: CONNECTIONS }[dimension]
}

function sizeName(dimension: Dimension, size: number): string {
  if (dimension === 'log') return size >= 1e9 ? `${size / 1e9} GB` : `${size / 1e6} MB`
  const noun = size === 1 ? dimension.slice(0, -1) : dimension
  return `${size.toLocaleString('en-US')} ${noun}`
}

function sections(plan: Plan, samples: Samples): Section[] {
  const titles = { log: 'Size of the log', partitions: 'Partitions', connections: 'Connections' }
  const measured = DIMENSIONS.map((dimension): Section => {
    const rows = DIRECTIONS.flatMap((direction) => dimensionRows(samples, dimension, direction))
    return { title: titles[dimension], reference: null, rows, notes: [NOTES[dimension]] }
  })
  const client: Section = {
    title: 'Partitions, with default client settings',
    reference: null,
    rows: CLIENT_PARTITIONS.flatMap((count) => [
      {
        what: `${sizeName('partitions', count)}, broker CPU`,
        unit: 'µs/record',
        ours: samples.of(`client ${count}`, 'cost'),
      },
      { what: sizeName('partitions', count), unit: 'k/s', ours: samples.of(`client ${count}`, 'rate') },
    ]),
    notes: [
      `${plan.load.name} with default settings and 1 KiB records. The client spreads its buffered records over all partitions, so ` +
        'more partitions mean smaller batches and more request overhead per record.',
    ],
  }
  return [...measured, client]
}

const LOAD_NOTE = `Broker CPU per 1 KiB record. A produce request has one batch of ${BATCH_RECORDS} records, and a fetch returns five batches of one partition.`
const NOTES: Record<Dimension, string> = {
  log: `${LOAD_NOTE} Appends 200 MB to one partition. The 10 GB log is first evicted from the page cache, so that all sizes allocate pages alike. Fetches start at eight positions of a fully cached log.`,
  partitions: `${LOAD_NOTE} One connection with ${IN_FLIGHT} requests in flight, round-robin over the partitions. They therefore go to between 1 and ${IN_FLIGHT} files, each written and synced separately.`,
  connections: `${LOAD_NOTE} ${PARTITIONS_OF_MANY_CONNECTIONS} partitions and ${IN_FLIGHT} requests in flight, round-robin over the connections.`,
}

function dimensionRows(samples: Samples, dimension: Dimension, direction: Direction): Row[] {
  const sizes = sizesOf(dimension)
  const costs = sizes.map((size) => median(samples.of(`${dimension} ${direction} ${size}`, 'cost')))
  const isPartitions = dimension === 'partitions'
  const compared = isPartitions ? costs.slice(1) : costs
  return [
    ...sizes.flatMap((size) => [
      {
        what: `${direction}, ${sizeName(dimension, size)}, broker CPU`,
        unit: 'µs/record',
        ours: samples.of(`${dimension} ${direction} ${size}`, 'cost'),
      },
      {
        what: `${direction}, ${sizeName(dimension, size)}`,
        unit: 'k/s',
        ours: samples.of(`${dimension} ${direction} ${size}`, 'rate'),
      },
    ]),
    {
      what: `${direction}, highest cost / lowest cost${isPartitions ? ', 10 or more partitions' : ''}`,
      unit: '×',
      ours: [Math.max(...compared) / Math.min(...compared)],
      bars: [{ of: 'value', atMost: COST_RATIO_MAX[dimension] }],
    },
  ]
}

function curves(samples: Samples): Curve[] {
  const titles = {
    log: ['log-size', 'Cost of a record by the size of its log', 'initial log size'],
    partitions: ['partitions', 'Cost of a record by the number of partitions', 'partitions in use'],
    connections: ['connections', 'Cost of a record by the number of connections', 'connections in use'],
  } as const
  return DIMENSIONS.map((dimension): Curve => {
    const [name, title, xTitle] = titles[dimension]
    return {
      name,
      title,
      xTitle,
      yTitle: 'broker CPU, µs for a record of 1 KiB',
      xUnit: dimension === 'log' ? 'bytes' : 'count',
      series: DIRECTIONS.map((direction) => ({
        name: direction,
        points: sizesOf(dimension).map((size) => ({
          x: size,
          y: median(samples.of(`${dimension} ${direction} ${size}`, 'cost')),
        })),
      })),
    }
  })
}
