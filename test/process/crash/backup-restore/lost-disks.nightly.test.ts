import { readFileSync, rmSync } from 'node:fs'
import { expect, it, onTestFinished } from 'vitest'
import { startBroker } from '../../../support/brokers/broker-process.ts'
import { runCli } from '../../../support/clients/run-cli.ts'
import { Child } from '../../../support/runtime/child-process.ts'
import { freePorts } from '../../../support/runtime/free-ports.ts'
import { findMinio, MINIO_LOGIN, Minio } from '../../../support/runtime/minio.ts'
import { builtFile, packageRoot } from '../../../support/runtime/package-root.ts'
import { testDirectory } from '../../../support/runtime/test-directory.ts'

const COMMANDS = ['archive-recovery.md', 'topic-recovery.md'].flatMap((page) =>
  Array.from(
    readFileSync(`${packageRoot}/docs/operations/${page}`, 'utf8').matchAll(/^millrace (.*\/east.*)$/gm),
    ([, command]) => command!,
  ),
)
const WAIT = { timeout: 240_000, interval: 200 }
const RECORD_COUNT = 100_000

/** Follows the guides with real processes. The buckets are in MinIO if it is installed, and otherwise directories. */
it('a cluster that has lost its disks comes back from the bucket, and a deleted topic is recovered', async () => {
  const root = testDirectory()
  const command = findMinio()
  const [port, httpPort] = await freePorts(2)
  const minio = command === null ? null : await Minio.start(command)
  onTestFinished(() => minio?.stop())
  const environment = {
    ...MINIO_LOGIN,
    AWS_REGION: 'us-east-1',
    ...(minio && { AWS_ENDPOINT_URL: minio.endpoint }),
    MILLRACE_BOOTSTRAP: `127.0.0.1:${port}`,
    MILLRACE_HTTP: `127.0.0.1:${httpPort}`,
  }
  const bucket = minio === null ? `${root}/` : 's3://backups/'
  const archive = `${bucket}archive/east${minio === null ? '' : `?endpoint=${minio.endpoint}`}`
  const spawn = (pattern: RegExp) => {
    const line = COMMANDS.find((one) => pattern.test(one))!
      .replace('s3://backups/', bucket)
      .replace('s3://archive/east', archive)
      .replace('/var/lib', root)
      .replace(/--until \S+/, `--until ${new Date().toISOString()}`)
    return new Child(process.execPath, [builtFile('bin/millrace.cjs'), ...line.split(' ')], { environment })
  }
  const run = async (pattern: RegExp) => {
    const { code, stderr } = await spawn(pattern).exited
    return `${code}: ${stderr}`
  }
  const start = async () => {
    const settings = {
      'remote.storage.url': archive,
      'http.listener': environment.MILLRACE_HTTP,
      'log.retention.check.interval.ms': '200',
      'offsets.topic.num.partitions': '1',
      'transaction.state.log.num.partitions': '1',
    }
    const options = {
      dataDirectory: `${root}/millrace`,
      port: port!,
      settings,
      environment,
      readyMs: 120_000,
    }
    const broker = await startBroker(options)
    onTestFinished(() => broker.kill())
    return broker
  }
  const cli = async (line: string, input: string[] = []) => {
    const result = await runCli(port!, line, { input })
    expect(result.exitCode, result.notes.join('\n')).toBe(0)
    return result.out
  }
  const consume = (topic: string) => cli(`consume ${topic} --exit-at-end`)
  const lines = Array.from({ length: RECORD_COUNT }, (_, index) => `${String(index).padEnd(60, '.')}\n`)

  const original = await start()
  await cli('topic create orders -p 1 -c segment.bytes=1048576')
  await cli('produce orders', [lines.slice(0, RECORD_COUNT / 2).join('')])
  await cli('topic alter orders --set remote.storage.enable=true --set local.retention.bytes=1')
  const producing = cli('produce orders', lines.slice(RECORD_COUNT / 2))
  expect(await run(/^backup create/)).toMatch(/^0: /)
  await producing
  await expect.poll(() => original.log, WAIT).toContain('retention deleted segments')
  expect(await run(/^backup create/)).toMatch(/^0: /)
  expect(await run(/^backup verify/)).toMatch(/^0: .*refers to an archive.*0 gaps/)
  await original.kill()
  rmSync(`${root}/millrace`, { recursive: true })

  expect(await run(/^backup restore/)).toMatch(/^0: .*refers to an archive.*0 gaps/)
  await start()
  expect((await consume('orders')) === lines.join('')).toBe(true)

  await cli('topic delete orders')
  expect(await run(/^backup recover.*--until/)).toMatch(/^2: .*--archive/)
  const killed = spawn(/^backup recover.*--archive/)
  const peek = () => runCli(port!, 'consume orders-recovered --exit-at-end --count 1')
  await expect.poll(async () => (await peek()).out, { ...WAIT, interval: 20 }).not.toBe('')
  await killed.kill('SIGKILL')
  expect(await run(/^backup recover.*--archive/)).toMatch(/^0: resuming/)
  expect((await consume('orders-recovered')) === lines.join('')).toBe(true)
}, 900_000)
