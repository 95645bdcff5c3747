import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { startBroker } from '../support/brokers/broker-process.ts'
import {
  DownloadError,
  fetchGoClient,
  fetchJavaClient,
  JVM_FAST_START_FLAGS,
} from '../support/clients/client-generator.ts'
import { clientProgram, findGo, findJava, findKcat } from '../support/clients/external-clients.ts'
import { createTopics, offsetAt } from '../support/clients/kafka-request-helpers.ts'
import { TransactionalClient } from '../support/clients/transactional-client.ts'
import { WireClient } from '../support/clients/wire-client.ts'
import { OFFSETS } from '../support/fixtures/archive-fixture.ts'
import { Child, run } from '../support/runtime/child-process.ts'
import { testDirectory } from '../support/runtime/test-directory.ts'

const WAIT = { timeoutMs: 150_000 }
const POLL = { timeout: WAIT.timeoutMs, interval: 100 }
const TOPICS = ['tiered', 'plain']
/** Three segments of 1 MiB hold about 100 of these. */
const PADDING = ' '.repeat(30_000)

/**
 * Writes the same records to both topics with two producers, whose transactions overlap each other and the segment
 * boundaries. Every third transaction is aborted. Resolves to the committed values.
 */
async function writeTransactions(client: WireClient): Promise<string[]> {
  const writers = ['a', 'b'].map((id) => ({
    producer: new TransactionalClient(client, id),
    sequence: 0,
    open: [] as number[],
  }))
  const committed: number[] = []
  let transactionCount = 0
  for (const { producer } of writers) {
    await producer.findCoordinators('g')
    await expect.poll(async () => (await producer.init()).error, POLL).toBe('NONE')
  }
  for (let number = 0; number < 200; number++) {
    const writer = writers[number % 2]!
    const { producer, open } = writer
    if (open.length === 0)
      await expect
        .poll(() => producer.addPartitions({ tiered: [0], plain: [0] }), POLL)
        .toEqual(['NONE', 'NONE'])
    for (const topic of TOPICS)
      expect((await producer.write(topic, writer.sequence, { value: number + PADDING })).error).toBe('NONE')
    writer.sequence++
    if (open.push(number) < (number % 2 === 0 ? 4 : 7) && number < 198) continue
    const isCommit = ++transactionCount % 3 !== 0
    expect((await producer.end(isCommit)).error).toBe('NONE')
    if (isCommit) committed.push(...open)
    open.length = 0
  }
  for (const { producer } of writers) await producer.settled()
  return committed.sort((a, b) => a - b).map(String)
}

it.skipIf([findJava(), findGo(), findKcat()].some(({ missing }) => missing))(
  'Java, librdkafka and franz-go read the same committed records across both tiers as from an untiered copy',
  { timeout: 600_000 },
  async ({ skip }) => {
    const [libraries, module] = await Promise.all([fetchJavaClient(), fetchGoClient()]).catch(
      (error: unknown) => (error instanceof DownloadError ? skip(error.message) : Promise.reject(error)),
    )
    const directory = testDirectory()
    const pipeline = join(directory, 'pipeline')
    await run('go', ['build', '-o', pipeline, clientProgram('migrated-pipeline.go')], { ...module, ...WAIT })
    const settings = { 'remote.storage.url': testDirectory(), 'log.retention.check.interval.ms': '500' }
    const broker = await startBroker({ settings })
    onTestFinished(async () => void (await broker.stop()))
    const client = await WireClient.open(broker.port)
    onTestFinished(() => client.close())
    const tiered = {
      'remote.storage.enable': 'true',
      'segment.bytes': '1048576',
      'local.retention.bytes': '1500000',
    }
    expect([await createTopics(client, ['tiered'], tiered), await createTopics(client, ['plain'])]).toEqual([
      0, 0,
    ])
    const expected = await writeTransactions(client)
    const offsetOf = async (timestamp: number) =>
      (await offsetAt(client, 'tiered', timestamp, { version: 11 })).offset
    await expect.poll(() => offsetOf(OFFSETS.local), POLL).toBeGreaterThan(100)

    const linesOf = async (command: string, args: readonly string[]) =>
      (await run(command, args, WAIT)).stdout.split('\n').slice(0, -1)
    const java = [...JVM_FAST_START_FLAGS, '-cp', libraries, clientProgram('print-committed.java')]
    const kcat = [
      '-b',
      broker.bootstrap,
      '-C',
      '-e',
      '-o',
      'beginning',
      '-X',
      'isolation.level=read_committed',
    ]
    const readers = {
      java: (topic: string) => linesOf('java', [...java, broker.bootstrap, topic]),
      librdkafka: (topic: string) => linesOf('kcat', [...kcat, '-t', topic]),
      async 'franz-go'(topic: string) {
        const child = new Child(pipeline, [broker.bootstrap, 'print', topic])
        onTestFinished(async () => void (await child.kill('SIGKILL')))
        const lines: string[] = []
        while (lines.at(-1)?.trim() !== expected.at(-1)) lines.push(await child.nextLine(WAIT.timeoutMs))
        return lines
      },
    }
    for (const [name, read] of Object.entries(readers))
      for (const topic of TOPICS)
        expect(
          (await read(topic)).map((line) => line.trim()),
          `${name} reads ${topic}`,
        ).toEqual(expected)
    expect(await offsetOf(OFFSETS.local)).toBeLessThan(await offsetOf(OFFSETS.latest))
  },
)
