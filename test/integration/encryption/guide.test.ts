import { execSync } from 'node:child_process'
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { expect, it, onTestFinished } from 'vitest'
import { systemEnvironment } from '../../../src/base/environment.ts'
import { runCli } from '../../../src/cli/program.ts'
import { nodeFileSystem } from '../../../src/storage/files/node-file-system.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { batchOf, fetchOne, produce } from '../../support/clients/kafka-request-helpers.ts'
import { FakeIo } from '../../support/fakes/fake-cli-io.ts'
import { copyDirectory } from '../../support/fixtures/memory-standby.ts'
import { filesWithMarker } from '../../support/runtime/find-marker.ts'
import { testDirectory } from '../../support/runtime/test-directory.ts'

const GUIDE = readFileSync(new URL('../../../docs/operations/encryption.md', import.meta.url), 'utf8')
const MARKER = 'x-personal-data'
const WAIT = { timeout: 60_000, interval: 20 }

it('runs the examples of the encryption guide', async () => {
  const root = testDirectory()
  const example = (pattern: string) =>
    new RegExp(`^ *(${pattern}.*)$`, 'm')
      .exec(GUIDE)![1]!
      .replace(/\/etc\/millrace|\/var\/lib|\/mnt\/backups/g, root)
  const keyFile = `${root}/data.key`
  const settings = {
    'log.encryption.key.command': `cat ${example('millrace start').split('log.encryption.key.file=')[1]}`,
    'log.encryption.key.reload.interval.ms': '200',
    'http.listener': '127.0.0.1:0',
    'offsets.topic.num.partitions': '1',
  }
  execSync(example('\\(umask 077; openssl'))
  const broker = await MemoryBroker.start(settings)
  onTestFinished(() => broker.stop())
  const run = async (line: string, io = new FakeIo(systemEnvironment)) => {
    io.variables['MILLRACE_BOOTSTRAP'] = `127.0.0.1:${broker.port}`
    io.variables['MILLRACE_HTTP'] = new URL(broker.httpUrl).host
    return `${await runCli(line.split(' ').slice(1), io)}: ${io.outText}${io.notes.join('\n')}`
  }
  const client = await broker.connect()
  await broker.createTopic(client, 'orders')
  await produce(client, 'orders', batchOf([MARKER]))

  const metrics = async () => (await fetch(`${broker.httpUrl}/metrics`)).text()
  const oldInfo = /^millrace_encryption_key_info.*/m.exec(await metrics())![0]
  execSync(`${example('\\(umask 077; \\{')}; ${example('mv ')}`)
  await expect.poll(metrics, WAIT).not.toContain(oldInfo)
  writeFileSync(keyFile, readFileSync(keyFile, 'utf8').split('\n')[0]!)
  expect(await run(example('millrace config set'))).toMatch(/^0: /)
  const configSet = example('millrace config set').replace(/log\..*/, 'log.encryption.key.command=id')
  expect(await run(configSet)).toMatch(/^[^0]/)
  const resources = [{ resourceType: 4, resourceName: '1', configurationKeys: null }]
  const described = await client.call('DescribeConfigs', 4, {
    resources,
    includeSynonyms: true,
    includeDocumentation: false,
  })
  expect(JSON.stringify(described)).toContain('log.encryption.key.command')
  expect(JSON.stringify(described)).not.toContain(keyFile)

  expect(await run(`millrace backup create ${root}/orders`)).toMatch(/^0: /)
  expect(await run(example('millrace backup restore').replace('/restored', '/millrace'))).toMatch(
    new RegExp(`^0: .*millrace start .* --set log.encryption.key.file=${keyFile}$`, 'ms'),
  )
  const io = new FakeIo(systemEnvironment)
  const following = run(example('millrace backup restore .*--follow'), io)
  onTestFinished(() => io.interrupt())
  await expect.poll(() => io.notes.join(), WAIT).toContain('applied backup')
  const promote = `${example('millrace backup failover')} --without-secrets-key`
  expect(await run(promote.replace(/ --data-key-file \S+/, ''))).toMatch(/^1: .*is encrypted/)
  expect(await run(promote)).toMatch(/^0: /)
  expect(await following).toMatch(/^0: /)
  for (const path of [`${root}/millrace`, `${root}/standby`]) {
    expect(await filesWithMarker(nodeFileSystem, path, MARKER)).toEqual([])
    const restored = await MemoryBroker.start(settings, {
      fileSystem: await copyDirectory(nodeFileSystem, path, '/data'),
    })
    onTestFinished(() => restored.stop())
    const consumer = await restored.connect()
    await expect
      .poll(
        async () => (await fetchOne(consumer, 'orders', { fetchOffset: 0 })).records?.includes(MARKER),
        WAIT,
      )
      .toBe(true)
  }

  expect(await run(example('millrace log check'))).toMatch(/^0: .*no problems found/s)
  expect(await run(example('millrace log dump'))).toContain(MARKER)
  const segment = `${root}/millrace/orders-0/00000000000000000000.log`
  const bytes = readFileSync(segment)
  const expectRejections = async (flags: string, message: string) => {
    for (const command of ['check', 'dump', 'repair --accept-loss --yes'])
      expect(await run(`millrace log ${command} ${root}/millrace${flags}`)).toMatch(
        new RegExp(`^1: .*${message}`, 's'),
      )
    expect(readFileSync(segment)).toEqual(bytes)
  }
  await expectRejections('', 'specify its key with --data-key-file')
  writeFileSync(`${root}/other.key`, 'ab'.repeat(32))
  await expectRejections(` --data-key-file ${root}/other.key`, 'wrong encryption key')
  const doctor = example('millrace doctor')
  expect(await run(doctor)).toMatch(/ok +encryption/)
  expect(await run(doctor.replace('data.key', 'other.key'))).toMatch(
    /FAIL +encryption .*wrong encryption key/,
  )
  expect(await run(doctor.replace(/ --set .*/, ''))).toMatch(/FAIL +encryption .*is encrypted/)
  writeFileSync(`${root}/millrace/data.key`, readFileSync(keyFile))
  expect(await run(doctor.replace('data.key', 'millrace/data.key'))).toMatch(/warn +encryption/)
  for (const name of ['key-ring', 'key-ring.copy']) rmSync(`${root}/millrace/${name}`)
  for (const flags of ['', ` --data-key-file ${keyFile}`])
    await expectRejections(flags, 'has no key-ring file')
})
