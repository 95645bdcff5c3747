import { CELERY_VERSION } from '../../test/support/clients/client-versions.ts'

/** A row of a suite's results that docs/benchmarks.md publishes, under a label for users. */
export interface Measure {
  readonly label: string
  readonly source: readonly [suite: string, section: string, row: string]
  readonly better: 'higher' | 'lower'
  readonly isCharted?: true
  /** Set if Millrace's topic has `durability=cached`. A run with `--baseline` leaves these rows out. */
  readonly isCached?: true
}

/** A bar chart of the measures that have `isCharted`. Its file is `docs/images/NAME.svg`. */
export interface Chart {
  readonly name: string
  readonly title: string
  /** Lines below the title, of at most 120 characters each. */
  readonly notes: readonly string[]
  /** The labels of the bars. Default: Millrace and Kafka. */
  readonly names?: { readonly ours: string; readonly theirs: string }
  /** Measures with `durability=cached`. Each adds a bar to the charted measure that has the same label. */
  readonly cachedMeasures?: readonly Measure[]
}

/** One section of a published page. */
export interface Comparison {
  readonly heading: string
  /** The system that Millrace is compared with, or null if there is none. */
  readonly reference: string | null
  /** The method. It must not contain results. */
  readonly method: string
  readonly chart?: Chart
  readonly measures: readonly Measure[]
}

const PRODUCE = ['produce', 'Millrace syncing, Kafka not'] as const
const BOTH_SYNC = ['produce', 'Both syncing'] as const
const CONSUME = ['consume', 'By a client'] as const
const LATENCY = ['latency', 'Acknowledgements'] as const
const LATENCY_CACHED = ['latency', 'Acknowledgements, both without fsync'] as const
const SIZE = ['size', 'Start, memory and connections'] as const
const CLUSTER = ['cluster', 'Beside three brokers of Kafka, Millrace syncing'] as const
const CLUSTER_CACHED = ['cluster', 'Millrace vs. Kafka, both without fsync'] as const
const SHARE = ['share-groups', '10 consumers, 1 KiB records, 10 partitions'] as const
const COMMANDS = ['keyspace', 'Commands and scripts'] as const
const MANY_KEYS = ['keyspace', 'A million small keys'] as const
const CHECKS = ['rate-limits', 'Remote checks'] as const
const COUNTERS = ['counters', 'Durable increments'] as const
const LOCKS = ['locks', 'Comparison with Redis'] as const
const JOBS = ['jobs', 'Throughput'] as const
const PREFORK = ['celery', 'Prefork pool'] as const
const FSYNC_NOTE = 'Unless a label states otherwise, Millrace fsyncs every write and Kafka does not.'
const SCRIPT = 'script of rate-limiter-flexible'

function higher(label: string, ...source: Measure['source']): Measure {
  return { label, source, better: 'higher' }
}

function lower(label: string, ...source: Measure['source']): Measure {
  return { label, source, better: 'lower' }
}

function charted(measure: Measure): Measure {
  return { ...measure, isCharted: true }
}

function cached(measure: Measure): Measure {
  return { ...measure, isCached: true }
}

function firstRequest(row: string): Measure {
  return lower(row[0]!.toUpperCase() + row.slice(1), 'first-request', 'Longest event loop iteration', row)
}

const GENERAL: readonly Comparison[] = [
  {
    heading: 'One broker',
    reference: 'Kafka',
    method:
      'One `rdkafka_performance` client uses `acks=all`, no compression and 4 partitions. Consumers read from the ' +
      'page cache. Latency is from send to acknowledgement, at 1,000 records/s of 200 B. The client is patched ' +
      'to sleep between those sends, not to busy-wait. Startup is a restart after ' +
      'a clean shutdown. Idle memory is the resident set size of a new broker with default settings. ' +
      'In the rows "no fsync", Millrace\'s topic has `durability=cached`, so both brokers acknowledge from the page cache.',
    chart: {
      name: 'one-broker',
      title: 'One broker',
      notes: [FSYNC_NOTE],
    },
    measures: [
      charted(higher('Produce 100 B records', ...PRODUCE, '100 B, 4 partitions')),
      charted(higher('Produce 1 KiB records', ...PRODUCE, '1 KiB, 4 partitions')),
      charted(higher('Produce 16 KiB records', ...PRODUCE, '16 KiB, 4 partitions')),
      charted(higher('Produce 1 KiB, both with fsync', ...BOTH_SYNC, '1 KiB, 4 partitions')),
      lower('Broker CPU to produce 100 B records', ...PRODUCE, '100 B, 4 partitions, broker CPU'),
      lower('Broker CPU to produce 1 KiB records', ...PRODUCE, '1 KiB, 4 partitions, broker CPU'),
      higher('Consume 100 B records', ...CONSUME, '100 B'),
      charted(higher('Consume 1 KiB records', ...CONSUME, '1 KiB')),
      higher('Consume 16 KiB records', ...CONSUME, '16 KiB'),
      lower('Broker CPU to consume 1 KiB records', ...CONSUME, '1 KiB, broker CPU'),
      charted(lower('Produce latency, p50', ...LATENCY, 'p50')),
      charted(lower('Produce latency, p99', ...LATENCY, 'p99')),
      lower('Produce latency, p99.9', ...LATENCY, 'p99.9'),
      cached(charted(lower('Produce latency, p50, no fsync', ...LATENCY_CACHED, 'p50'))),
      cached(charted(lower('Produce latency, p99, no fsync', ...LATENCY_CACHED, 'p99'))),
      charted(lower('Startup to first acknowledgement', ...SIZE, 'start to first ack')),
      charted(lower('Idle memory', ...SIZE, 'memory, idle')),
    ],
  },
  {
    heading: 'Three brokers',
    reference: 'Kafka',
    method:
      'The same client writes to 6 partitions, each with a replica on every broker. Both clusters run throughout, ' +
      'and one is idle while the other is measured. In the rows "no fsync", Millrace\'s topic has `durability=cached`.',
    chart: {
      name: 'three-brokers',
      title: 'Three brokers, acks=all',
      notes: [FSYNC_NOTE],
    },
    measures: [
      charted(higher('Produce 100 B records', ...CLUSTER, '100 B')),
      charted(higher('Produce 1 KiB records', ...CLUSTER, '1 KiB')),
      lower('Broker CPU to produce 1 KiB records', ...CLUSTER, '1 KiB, CPU of all brokers'),
      charted(lower('Produce latency, p50', ...CLUSTER, 'p50 at 1,000 records/s')),
      charted(lower('Produce latency, p99', ...CLUSTER, 'p99 at 1,000 records/s')),
      cached(charted(lower('Produce latency, p50, no fsync', ...CLUSTER_CACHED, 'p50 at 1,000 records/s'))),
      cached(charted(lower('Produce latency, p99, no fsync', ...CLUSTER_CACHED, 'p99 at 1,000 records/s'))),
    ],
  },
  {
    heading: 'Share groups',
    reference: 'Kafka',
    method:
      'Ten Java consumers with default settings drain a backlog of 1 KiB records in 10 partitions of one broker. ' +
      'Millrace fsyncs their acknowledgements; Kafka does not.',
    measures: [
      higher('Acknowledged records', ...SHARE, 'acknowledged records'),
      lower('Broker CPU per record', ...SHARE, 'broker CPU per record'),
    ],
  },
  {
    heading: 'Redis keyspace',
    reference: 'Redis',
    method:
      'Redis runs with `appendfsync always`, so both servers fsync before they reply. `redis-benchmark` uses 50 ' +
      'connections, and a pipeline has 16 commands. The script is that of rate-limiter-flexible.',
    measures: [
      higher('`SET`', ...COMMANDS, 'SET'),
      higher('`SET`, pipelined', ...COMMANDS, 'SET, pipeline depth 16'),
      higher('`GET`', ...COMMANDS, 'GET'),
      higher('`GET`, pipelined', ...COMMANDS, 'GET, pipeline depth 16'),
      higher('Lua script', ...COMMANDS, SCRIPT),
      higher('Lua script, pipelined', ...COMMANDS, `${SCRIPT}, pipeline depth 16`),
      lower('A million keys: insert', ...MANY_KEYS, 'without a TTL: insert'),
      lower('A million keys: resident memory', ...MANY_KEYS, 'without a TTL: total memory'),
      lower('A million keys: restart', ...MANY_KEYS, 'without a TTL: restart'),
    ],
  },
  {
    heading: 'Rate limits, counters and locks',
    reference: 'Redis',
    method:
      'One Node.js program makes 50 rate limit checks at a time, through the SDK or through rate-limiter-flexible. ' +
      'Both servers persist that usage once per second. For counters and locks, both fsync before they reply. ' +
      'Counters compare `COUNTER.INCR` with `INCR` on 50 connections. Locks have 16 clients, which use `SET NX` and ' +
      'a script on Redis.',
    measures: [
      higher('Rate limit checks', ...CHECKS, '50 checks at a time, from one program'),
      lower('Rate limit check latency, p99', ...CHECKS, '99 % within'),
      higher('Counter increments', ...COUNTERS, 'INCR'),
      higher('Counter increments, pipelined', ...COUNTERS, 'INCR, pipeline depth 16'),
      higher('Lock acquired and released', ...LOCKS, 'acquired and released over RESP'),
      lower('Lock acquired and released, p99', ...LOCKS, '99 % within'),
    ],
  },
  {
    heading: 'Jobs',
    reference: 'BullMQ',
    method:
      'One Node.js process runs the producers and the worker, both with the given concurrency. Payloads have 200 B. ' +
      'BullMQ uses Redis with `appendfsync always`.',
    measures: [
      higher('Enqueued and completed, concurrency 1', ...JOBS, 'enqueued and completed, concurrency 1'),
      higher('Enqueued and completed, concurrency 50', ...JOBS, 'enqueued and completed, concurrency 50'),
      higher('Enqueued in batches of 1,000', ...JOBS, 'enqueued in batches of 1,000'),
      lower('Enqueue to start, p50', 'jobs', 'Latency of an idle worker', 'enqueue to start, p50'),
    ],
  },
  {
    heading: 'First request',
    reference: null,
    method:
      'A broker loads most of its code on first use. Each row is the longest time for which a first request blocked ' +
      'the event loop of a new broker, measured as CPU time of the main thread.',
    measures: [
      ...[
        'Kafka produce and consume',
        'HTTP API',
        'records over HTTP',
        'console',
        'API reference',
        'metrics',
      ],
      ...[
        'Redis command',
        'Redis script',
        'rate limits over gRPC',
        'webhook portal',
        'rate limits',
        'counters',
      ],
      ...['locks', 'schedules', 'jobs', 'webhooks', 'delayed records'],
    ].map(firstRequest),
  },
]

function everyday(section: string, disk: string): Measure[] {
  return ['p50', 'p99', 'broker CPU', 'disk writes'].flatMap((metric) =>
    [6, 100, 1000].map((count) => {
      const label = `${count.toLocaleString('en-US')} partitions, ${metric}`
      const measure = lower(label, 'everyday', section, `${count} partitions, ${disk}, ${metric}`)
      return metric.startsWith('p') ? charted(measure) : measure
    }),
  )
}

const EVERYDAY_CACHED = everyday('Neither syncing', '3,000 IOPS').map(cached)

const EVERYDAY: readonly Comparison[] = [
  {
    heading: 'With 3,000 IOPS',
    reference: 'Kafka',
    method:
      'Four Java producers send 5,000 keyed records of 1 KiB per second to one broker, with a linger of 5 ms. Latency ' +
      'is from the scheduled time of a record to its arrival at a consumer. Disk writes are the write requests of the ' +
      'whole machine. A cgroup limits each broker to the default IOPS of an AWS gp3 volume. It releases requests in ' +
      'bursts, and does not add the latency of a network disk.',
    chart: {
      name: 'everyday-load',
      title: 'Everyday load on a cloud disk with 3,000 IOPS',
      notes: [
        'Latency from producer to consumer, at 5,000 records of 1 KiB per second. A cgroup limits the IOPS of one broker.',
        'By default, Millrace acknowledges after an fsync and Kafka does not. "Millrace, no fsync" is durability=cached.',
        'Each group of bars has its own scale.',
      ],
      names: { ours: 'Millrace, fsync', theirs: 'Kafka, no fsync' },
      cachedMeasures: EVERYDAY_CACHED,
    },
    measures: everyday('Millrace syncing, Kafka not', '3,000 IOPS'),
  },
  {
    heading: 'With 3,000 IOPS, both without fsync',
    reference: 'Kafka',
    method: "Millrace's topic has `durability=cached`, so both brokers acknowledge from the page cache.",
    measures: EVERYDAY_CACHED,
  },
  {
    heading: 'Catching up after a stall',
    reference: 'Kafka',
    method:
      'The same load runs for 15 s with 3,000 IOPS, and each broker is paused for the first 2 s. The median stays low ' +
      'only if the broker catches up.',
    measures: [
      lower(
        '1,000 partitions, p50',
        'everyday',
        'Catching up after a stall',
        '1000 partitions, 3,000 IOPS, p50 after a stall',
      ),
    ],
  },
  {
    heading: 'With 3,000 IOPS, both with fsync',
    reference: 'Kafka',
    method: "Kafka's topic has `flush.messages=1`.",
    measures: everyday('Both syncing', '3,000 IOPS'),
  },
  {
    heading: 'Without a limit',
    reference: 'Kafka',
    method: 'The same load runs without the cgroup.',
    measures: everyday('Millrace syncing, Kafka not', 'no limit'),
  },
  {
    heading: 'Without a limit, both with fsync',
    reference: 'Kafka',
    method: "Kafka's topic has `flush.messages=1`.",
    measures: everyday('Both syncing', 'no limit'),
  },
]

const CELERY: Comparison = {
  heading: 'Prefork pool',
  reference: 'Redis',
  method:
    `Celery ${CELERY_VERSION} has its default settings and no result backend. One process publishes 1,000 tasks of 200 B, ` +
    'one at a time, and one worker with 4 child processes runs them. The first row is from the first publish to the ' +
    'last finish, with both running together. Latency is measured at 50 tasks per second.',
  measures: [
    higher('Published and finished', ...PREFORK, 'published and finished'),
    higher('Published without a worker', ...PREFORK, 'published without a worker'),
    higher('Finished from a backlog', ...PREFORK, 'finished from a backlog'),
    lower('Publish to start, p50', ...PREFORK, 'publish to start, p50'),
    lower('Publish to start, p99', ...PREFORK, 'publish to start, p99'),
  ],
}

/** A page in `docs/`. All of its figures come from one commit and one machine. */
export interface Page {
  readonly file: string
  readonly title: string
  readonly summary: string
  /** The software and permissions that the page's suites need. */
  readonly needs: string
  /** The facts about the machine that do not affect the page's figures. */
  readonly unusedFacts: readonly string[]
  readonly comparisons: readonly Comparison[]
}

export const PAGES: readonly Page[] = [
  {
    file: 'benchmarks.md',
    title: 'Benchmarks',
    summary:
      'For small batches, many partitions and a cloud disk, see [everyday load](benchmarks-everyday.md).',
    needs: 'Java 17, Maven, a C compiler, librdkafka and Redis',
    unusedFacts: [],
    comparisons: GENERAL,
  },
  {
    file: 'benchmarks-everyday.md',
    title: 'Benchmarks of everyday load',
    summary:
      'Most applications send small batches to many partitions, on a disk with limited IOPS. The [other benchmarks](benchmarks.md) ' +
      'cover peak throughput and the services.',
    needs: 'Java 17, Maven, a C compiler, librdkafka, and root access for the cgroup',
    unusedFacts: ['Kafka client', 'Redis', 'BullMQ'],
    comparisons: EVERYDAY,
  },
  {
    file: 'benchmarks-celery.md',
    title: 'Benchmarks of Celery',
    summary:
      'The same Celery application runs with one Millrace broker, and with Redis on the same disk. Redis has ' +
      '`appendfsync always`, so both fsync a task before they acknowledge it. See also the [other benchmarks](benchmarks.md).',
    needs: 'Redis and python3-venv',
    unusedFacts: ['Kafka', 'Kafka client', 'BullMQ'],
    comparisons: [CELERY],
  },
]

export const COMPARISONS = PAGES.flatMap(({ comparisons }) => comparisons)

/** Returns the suites that the rows of `comparisons` come from. */
export function suitesOf(comparisons: readonly Comparison[]): string[] {
  return [...new Set(comparisons.flatMap(({ measures }) => measures.map(({ source }) => source[0])))]
}

export const PUBLISHED_SUITES = suitesOf(COMPARISONS)
