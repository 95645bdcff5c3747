import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { defineHarness } from '../../harness/define-harness.ts'
import { decimal, flag, integer, text, untimed } from '../../harness/options.ts'
import { median } from '../../support/checkers/statistics.ts'
import { createTopics } from '../../support/clients/kafka-request-helpers.ts'
import { WireClient } from '../../support/clients/wire-client.ts'
import { Child } from '../../support/runtime/child-process.ts'
import { builtFile, packageRoot } from '../../support/runtime/package-root.ts'
import { ABUSES, type Abuse } from './dos-attacks.ts'
import { type Latencies, measureLatencies } from './latency-probe.ts'
import { SOCKET_ABUSES } from './socket-abuses.ts'

interface Costs {
  readonly turnMs: number
  readonly residentBytes: number
  /** The heap and the buffers after a garbage collection. */
  readonly liveBytes: number
}

interface Result {
  readonly name: string
  readonly baseline: Latencies
  readonly underAbuse: Latencies
  readonly costs: Costs
}

const TOPIC = 'neighbour'
/**
 * How long to wait for a child process's next output line. A denial-of-service attack can take a long time to
 * set up or to finish a round.
 */
const OUTPUT_TIMEOUT_MS = 300_000
const MIB = 1024 * 1024
const BEGIN = '<!-- hostile: begin -->'
const END = '<!-- hostile: end -->'

async function readJsonLine<T>(child: Child): Promise<T> {
  return JSON.parse(await child.nextLine(OUTPUT_TIMEOUT_MS)) as T
}

function start(file: string, args: readonly string[]): Child {
  return new Child(process.execPath, [builtFile(`test/process/hostile/${file}`), ...args])
}

async function measure(abuse: Abuse, durationMs: number): Promise<Result> {
  const directory = await mkdtemp(join(tmpdir(), 'millrace-hostile-'))
  const broker = start('broker-main.js', [
    directory,
    'log.cleaner.backoff.ms=200',
    'http.listener=127.0.0.1:0',
  ])
  const { port, httpUrl } = await readJsonLine<{ port: number; httpUrl: string }>(broker)
  const costs = async (): Promise<Costs> => {
    broker.writeLine('costs')
    return await readJsonLine<Costs>(broker)
  }
  try {
    const client = await WireClient.open(port)
    await createTopics(client, [TOPIC])
    await measureLatencies(client, TOPIC, 1000)
    const baseline = await measureLatencies(client, TOPIC, durationMs)
    const abuser = start('dos-attacker-main.js', [abuse.name, String(port), httpUrl])
    await readJsonLine(abuser)
    await costs()
    const underAbuse = await measureLatencies(client, TOPIC, durationMs)
    const during = await costs()
    abuser.process.stdin!.end()
    if ((await readJsonLine<{ rounds: number }>(abuser)).rounds === 0)
      console.error(`${abuse.name}: no round completed`)
    client.close()
    return { name: abuse.name, baseline, underAbuse, costs: during }
  } finally {
    broker.process.stdin!.end()
    await broker.exited
    await rm(directory, { recursive: true, force: true })
  }
}

function rowOf(results: readonly Result[]): string {
  const ms = (of: (result: Result) => number): string => median(results.map(of)).toFixed(1)
  const ratio = (of: (waits: Latencies) => number): string =>
    (
      median(results.map(({ underAbuse }) => of(underAbuse))) /
      median(results.map(({ baseline }) => of(baseline)))
    ).toFixed(1)
  const cells = [
    results[0]!.name,
    ms(({ baseline }) => baseline.produceP99Ms),
    ms(({ underAbuse }) => underAbuse.produceP99Ms),
    ratio(({ produceP99Ms }) => produceP99Ms),
    ms(({ baseline }) => baseline.fetchP99Ms),
    ms(({ underAbuse }) => underAbuse.fetchP99Ms),
    ratio(({ fetchP99Ms }) => fetchP99Ms),
    ms(({ costs }) => costs.turnMs),
    median(results.map(({ costs }) => costs.residentBytes / MIB)).toFixed(0),
  ]
  return `| ${cells.join(' | ')} |`
}

/** Compares the median run with the abuse's limits, and prints the result. */
function meetsLimits({ name, limits }: Abuse, results: readonly Result[], isUntimed: boolean): boolean {
  if (limits === undefined) return true
  const isSlow = !isUntimed && median(results.map(({ costs }) => costs.turnMs)) > limits.turnMs
  const liveMib = median(results.map(({ costs }) => costs.liveBytes / MIB))
  if (isSlow) console.log(`${name}: an event loop iteration took more than ${limits.turnMs} ms`)
  console.log(`${name}: the broker retained ${liveMib.toFixed(0)} MiB, and the limit is ${limits.liveMib}`)
  return !isSlow && liveMib <= limits.liveMib
}

const HEAD = `| abuse | produce p99 alone, ms | under abuse, ms | ratio | fetch p99 alone, ms | under abuse, ms | ratio | longest event loop delay, ms | RSS, MiB |
| --- | ---: | ---: | ---: | ---: | ---: | ---: | ---: | ---: |`

export const harness = defineHarness({
  options: {
    seconds: decimal('the duration of each measurement', 5),
    runs: integer('measurements per abuse; the median is reported', 3),
    only: text('run only the abuses whose name contains TEXT', ''),
    write: flag('update the table in docs/internals/test-harnesses.md'),
    untimed,
  },
  async run(options) {
    const rows: string[] = []
    let hasPassed = true
    for (const abuse of [...ABUSES, ...SOCKET_ABUSES].filter(({ name }) => name.includes(options.only))) {
      const results: Result[] = []
      for (let round = 0; round < options.runs; round++)
        results.push(await measure(abuse, options.seconds * 1000))
      rows.push(rowOf(results))
      console.log(rows.at(-1))
      if (!meetsLimits(abuse, results, options.untimed)) hasPassed = false
    }
    console.log(`\n${[HEAD, ...rows].join('\n')}`)
    if (options.write) {
      const path = join(packageRoot, 'docs/internals/test-harnesses.md')
      const text = await readFile(path, 'utf8')
      const before = text.indexOf(BEGIN)
      const after = text.indexOf(END)
      if (before < 0 || after < before)
        throw new Error('the table markers are missing from docs/internals/test-harnesses.md')
      const table = `${BEGIN}\n\n${[HEAD, ...rows].join('\n')}\n\n`
      await writeFile(path, text.slice(0, before) + table + text.slice(after))
    }
    return hasPassed
  },
})
