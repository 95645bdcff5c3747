import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import {
  DownloadError,
  fetchGoClient,
  fetchJavaClient,
  JVM_FAST_START_FLAGS,
} from '../support/clients/client-generator.ts'
import { clientProgram, findGo, findJava, findKcat } from '../support/clients/external-clients.ts'
import { batchOf, produce } from '../support/clients/kafka-request-helpers.ts'
import { startWithErasedTopic } from '../support/fixtures/erased-topic.ts'
import { Child, run } from '../support/runtime/child-process.ts'
import { testDirectory } from '../support/runtime/test-directory.ts'

const WAIT = { timeoutMs: 150_000 }

it.skipIf([findJava(), findGo(), findKcat()].some(({ missing }) => missing))(
  'Java, librdkafka and franz-go read past erased records, up to the end of the partition',
  { timeout: 600_000 },
  async ({ skip }) => {
    const [libraries, module] = await Promise.all([fetchJavaClient(), fetchGoClient()]).catch(
      (error: unknown) => (error instanceof DownloadError ? skip(error.message) : Promise.reject(error)),
    )
    const pipeline = join(testDirectory(), 'pipeline')
    await run('go', ['build', '-o', pipeline, clientProgram('migrated-pipeline.go')], { ...module, ...WAIT })
    const { broker, values } = await startWithErasedTopic(['none', 'gzip', 'snappy', 'lz4', 'zstd'])
    const bootstrap = `127.0.0.1:${broker.port}`
    const linesOf = async (command: string, args: readonly string[]) =>
      (await run(command, args, WAIT)).stdout.split('\n').slice(0, -1)
    // Both programs exit only when they have reached the end offset.
    const java = [...JVM_FAST_START_FLAGS, '-cp', libraries, clientProgram('print-committed.java')]
    expect(await linesOf('java', [...java, bootstrap, 't'])).toEqual(values)
    const kcat = ['-b', bootstrap, '-C', '-e', '-o', 'beginning', '-X', 'isolation.level=read_committed']
    expect(await linesOf('kcat', [...kcat, '-t', 't'])).toEqual(values)

    const child = new Child(pipeline, [bootstrap, 'print', 't'])
    onTestFinished(async () => void (await child.kill('SIGKILL')))
    for (const value of values) expect(await child.nextLine(WAIT.timeoutMs)).toBe(value)
    await produce(await broker.connect(), 't', batchOf(['later']))
    expect(await child.nextLine(WAIT.timeoutMs)).toBe('later')
  },
)
