import { randomUUID } from 'node:crypto'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished, type TestContext, vi } from 'vitest'
import { kafka as apacheKafka, prepareKafka, startKafka } from '../../bench/systems/kafka.ts'
import { systemEnvironment } from '../../src/base/environment.ts'
import { createTopic } from '../../src/kafka-client/admin/topic-admin.ts'
import { Cluster } from '../../src/kafka-client/cluster.ts'
import { offsetsAt, READ_UNREPLICATED } from '../../src/kafka-client/consume/offset-lookup.ts'
import { Producer } from '../../src/kafka-client/produce/producer.ts'
import { startBroker } from '../support/brokers/broker-process.ts'
import {
  DownloadError,
  fetchGoClient,
  fetchJavaClient,
  JVM_FAST_START_FLAGS,
} from '../support/clients/client-generator.ts'
import { clientProgram, findGo, findJava } from '../support/clients/external-clients.ts'
import { Child, run, runUnchecked } from '../support/runtime/child-process.ts'
import { freePorts } from '../support/runtime/free-ports.ts'
import { builtFile } from '../support/runtime/package-root.ts'
import { testDirectory } from '../support/runtime/test-directory.ts'

/*
 * Follows docs/guides/migrate-from-kafka.md from Apache Kafka, which is downloaded unless MILLRACE_TEST_KAFKA
 * has the address of a running one.
 */

const java = findJava()
const go = findGo()
const WAIT_MS = 150_000
/** The size of the input when the link is added, the applications stop, the link is promoted, and in the end. */
const LINKED = 600
const STOPPED = 1200
const PROMOTED = 1600
const TOTAL = 2000
/** How much of the input the consumer and the pipeline process on Kafka. */
const PARTIAL = 800
const NUMBERS = Array.from({ length: TOTAL }, (_, number) => number)

/** Starts the programs of the test against one cluster. All names start with `prefix`. */
class Programs {
  readonly #built: Built
  readonly #bootstrap: string
  readonly #prefix: string

  constructor(built: Built, bootstrap: string, prefix: string) {
    this.#built = built
    this.#bootstrap = bootstrap
    this.#prefix = prefix
  }

  async produce(from: number, to: number): Promise<void> {
    await run(this.#built.pipeline, [this.#bootstrap, 'produce', `${this.#prefix}input`, `${from}`, `${to}`])
  }

  /** Starts the four applications. The consumer and the pipeline process about `limit` records. */
  start(limit: number): Record<'consumer' | 'pipeline' | 'kept' | 'wiped', Child> {
    const { pipeline, classPath, directory } = this.#built
    const input = `${this.#prefix}input`
    const jvm = [...JVM_FAST_START_FLAGS, '-Xmx128m', '-Dorg.slf4j.simpleLogger.defaultLogLevel=warn']
    const main = [...jvm, '-cp', classPath, 'MigratedApplications', this.#bootstrap]
    const startJava = (id: string, ...args: string[]) =>
      startProgram('java', [...main, this.#prefix + id, input, ...args])
    return {
      consumer: startJava('consumer', 'consume', `${limit}`),
      pipeline: startProgram(pipeline, [
        this.#bootstrap,
        'copy',
        `${this.#prefix}pipeline`,
        input,
        `${limit}`,
      ]),
      kept: startJava('kept', 'count', 'classic', join(directory, 'kept')),
      wiped: startJava('wiped', 'count', 'streams', join(directory, 'wiped')),
    }
  }

  /** Reads the committed output of an application from its start, until it has `count` different numbers. */
  async output(id: string, count: number): Promise<string[]> {
    const reader = startProgram(this.#built.pipeline, [
      this.#bootstrap,
      'print',
      `${this.#prefix}${id}-output`,
    ])
    const seen = new Set<number>()
    while (seen.size < count) seen.add(Number.parseInt(await reader.nextLine(WAIT_MS), 10))
    return await stop(reader)
  }
}

interface Built {
  readonly directory: string
  readonly pipeline: string
  readonly classPath: string
}

async function build({ skip }: TestContext): Promise<Built> {
  const [libraries, module] = await Promise.all([fetchJavaClient('kafka-streams'), fetchGoClient()]).catch(
    (error: unknown) => (error instanceof DownloadError ? skip(error.message) : Promise.reject(error)),
  )
  const directory = testDirectory()
  const pipeline = join(directory, 'pipeline')
  const javac = [...JVM_FAST_START_FLAGS.map((flag) => `-J${flag}`), '-d', directory, '-cp', libraries]
  await Promise.all([
    run('javac', [...javac, clientProgram('migrated-applications.java')], { timeoutMs: WAIT_MS }),
    run('go', ['build', '-o', pipeline, clientProgram('migrated-pipeline.go')], {
      ...module,
      timeoutMs: WAIT_MS,
    }),
  ])
  return { directory, pipeline, classPath: `${directory}:${libraries}` }
}

async function kafkaAddress({ skip }: TestContext): Promise<string> {
  const running = process.env['MILLRACE_TEST_KAFKA']
  if (running !== undefined) return running
  const unavailable = await prepareKafka()
  if (unavailable !== null) skip(unavailable)
  const settings = { 'offsets.topic.num.partitions': '3', 'transaction.state.log.num.partitions': '3' }
  const kafka = await startKafka({ settings })
  onTestFinished(async () => void (await kafka.stop()))
  return kafka.bootstrap
}

function startProgram(command: string, args: readonly string[]): Child {
  const child = new Child(command, args)
  onTestFinished(async ({ task }) => {
    const { stderr } = await child.kill('SIGKILL')
    if (task.result?.state === 'fail' && stderr !== '') console.error(args.slice(-5), stderr.slice(-3000))
  })
  return child
}

/** Stops a program cleanly. Resolves to the lines that it has printed. */
async function stop(child: Child): Promise<string[]> {
  child.process.stdin!.end()
  const { code, stdout, stderr } = await child.exited
  expect(code, stderr).toBe(0)
  return stdout.split('\n').slice(0, -1)
}

async function millrace(line: string): Promise<string> {
  const args = [builtFile('bin/millrace.cjs'), ...line.split(' ')]
  const { code, stdout, stderr } = await runUnchecked(process.execPath, args, { timeoutMs: WAIT_MS })
  return `${stdout}${stderr}exit code ${code}`
}

function hasLines(count: number): RegExp {
  return new RegExp(`^(.*\\n){${count}}`)
}

function sortedNumbers(lines: readonly string[]): number[] {
  return lines.map((line) => Number.parseInt(line, 10)).sort((a, b) => a - b)
}

/** Checks that each number is counted once, and that the counts of each last digit are 1, 2, 3 and so on. */
function expectExactCounts(lines: readonly string[]): void {
  expect(sortedNumbers(lines)).toEqual(NUMBERS)
  const counts = new Array<number>(10).fill(0)
  for (const line of lines) {
    const number = Number.parseInt(line, 10)
    expect(line).toBe(`${number} ${++counts[number % 10]!}`)
  }
}

describe.skipIf(java.missing || go.missing)(`migration with ${java.title} and ${go.title}`, () => {
  it('neither skips nor repeats a record in any application', { timeout: 600_000 }, async (context) => {
    const built = await build(context)
    const kafka = await kafkaAddress(context)
    const http = `127.0.0.1:${(await freePorts(1))[0]}`
    const broker = await startBroker({ settings: { 'http.listener': http } })
    onTestFinished(async () => void (await broker.stop()))
    const prefix = `${randomUUID().slice(0, 8)}-`
    const link = (line: string) => millrace(`link ${line} --http ${http}`)
    const onKafka = new Programs(built, kafka, prefix)
    const onMillrace = new Programs(built, broker.bootstrap, prefix)

    const topics = ['input', 'pipeline-output', 'kept-output', 'wiped-output'].map((name) => prefix + name)
    expect(await millrace(`topic create ${topics.join(' ')} -p 3 -b ${kafka}`)).toMatch(/exit code 0$/)
    await onKafka.produce(0, LINKED)
    const before = onKafka.start(PARTIAL)
    await Promise.all([onKafka.output('kept', LINKED), onKafka.output('wiped', LINKED)])

    const source = `--from ${kafka} --topics ${prefix}* --groups ${prefix}*`
    expect(await link(`check ${source}`)).toMatch(/exit code 0$/)
    expect(await link(`add kafka ${source}`)).toMatch(/exit code 0$/)
    expect(await link('promote kafka --timeout 5s')).toMatch(/-consumer.* member.*exit code 1$/s)
    // Streams deletes its repartition records before the paused link can copy them.
    expect(await link('pause kafka')).toMatch(/exit code 0$/)
    await onKafka.produce(LINKED, STOPPED)
    await Promise.all([onKafka.output('kept', STOPPED), onKafka.output('wiped', STOPPED)])
    await Promise.all([before.pipeline.exited, before.consumer.waitFor('stdout', hasLines(PARTIAL))])
    expect(await link('resume kafka')).toMatch(/exit code 0$/)
    expect(await link('promote kafka --dry-run')).toMatch(/exit code 0$/)
    const [consumed] = await Promise.all(Object.values(before).map(stop))
    expect(consumed!.length).toBeLessThan(STOPPED)
    await onKafka.produce(STOPPED, PROMOTED)
    expect(await link('promote kafka')).toMatch(/all its topics can be written.*exit code 0$/s)

    rmSync(join(built.directory, 'wiped'), { recursive: true })
    const after = onMillrace.start(TOTAL)
    await onMillrace.produce(PROMOTED, TOTAL)
    expect(sortedNumbers(await onMillrace.output('pipeline', TOTAL))).toEqual(NUMBERS)
    expectExactCounts(await onMillrace.output('kept', TOTAL))
    expectExactCounts(await onMillrace.output('wiped', TOTAL))
    await after.consumer.waitFor('stdout', hasLines(TOTAL - consumed!.length))
    const [consumedAfter] = await Promise.all(Object.values(after).map(stop))
    expect(sortedNumbers([...consumed!, ...consumedAfter!])).toEqual(NUMBERS)
    expect(await link('verify kafka')).toMatch(/^verified link kafka: .* and 4 groups.*exit code 0$/s)
    expect(await link('remove kafka')).toMatch(/exit code 0$/)
  })
})

describe.skipIf(java.missing)('a Kafka partition below min.insync.replicas', () => {
  it('hides acknowledged records, and so blocks a promotion', { timeout: 600_000 }, async ({ skip }) => {
    const unavailable = await prepareKafka()
    if (unavailable !== null) skip(unavailable)
    const nodes = await apacheKafka().startCluster!(testDirectory(), 3)
    onTestFinished(async () => void (await Promise.all(nodes.map((node) => node.kill()))))
    const http = `127.0.0.1:${(await freePorts(1))[0]}`
    const broker = await startBroker({ settings: { 'http.listener': http } })
    onTestFinished(async () => void (await broker.stop()))
    const link = (line: string) => millrace(`link ${line} --http ${http}`)
    const source = await Cluster.open({
      environment: systemEnvironment,
      bootstrap: nodes.map(({ port }) => ({ host: '127.0.0.1', port })),
    })
    onTestFinished(() => source.close())
    const configs = { 'min.insync.replicas': '3' }
    await createTopic(source, { name: 'clicks', partitions: 1, replicationFactor: 3, configs })
    const producer = new Producer(source, { acks: 1 })
    const write = () => producer.send('clicks', { key: null, value: Buffer.from('click') })
    await write()
    const bootstrap = nodes.map((node) => node.bootstrap)
    expect(await link(`add kafka --from ${bootstrap} --topics clicks`)).toMatch(/exit code 0$/)
    expect(await link('verify kafka')).toMatch(/exit code 0$/)

    // The node IDs start at 1, so this is the next node.
    await nodes[(await source.leader('clicks', 0)) % 3]!.stop()
    await write()
    await producer.close()
    const endOf = async (visibility: Parameters<typeof offsetsAt>[3]) => [
      ...(
        await offsetsAt(source, [{ topic: 'clicks', partition: 0 }], { kind: 'latest' }, visibility)
      ).values(),
    ]
    expect([await endOf(0), await endOf(READ_UNREPLICATED)]).toEqual([[1], [2]])
    const isRefused = async () =>
      expect(await link('promote kafka --timeout 0s')).toMatch(
        /fewer in-sync .* still writing .*exit code 1$/s,
      )
    await vi.waitFor(isRefused, { timeout: WAIT_MS })
    expect(await link('failover kafka')).toMatch(/lost an unknown amount of records.*exit code 0$/s)
  })
})
