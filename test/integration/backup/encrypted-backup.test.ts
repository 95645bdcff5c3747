import { randomBytes } from 'node:crypto'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { systemEnvironment } from '../../../src/base/environment.ts'
import { runCli as runProgram } from '../../../src/cli/program.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { batchOf, produce } from '../../support/clients/kafka-request-helpers.ts'
import { runCli } from '../../support/clients/run-cli.ts'
import { FakeIo } from '../../support/fakes/fake-cli-io.ts'
import { testDirectory } from '../../support/runtime/test-directory.ts'
import { until } from '../../support/runtime/wait.ts'

const RECORD = 'a confidential record'
const keys = testDirectory()
let broker: MemoryBroker
let http: string

beforeAll(async () => {
  writeFileSync(`${keys}/old`, `${randomBytes(32).toString('base64')}\n`)
  writeFileSync(`${keys}/new`, randomBytes(32).toString('hex'))
  broker = await MemoryBroker.start({ 'http.listener': '127.0.0.1:0' })
  http = `--http ${new URL(broker.httpUrl).host}`
  const client = await broker.connect()
  await broker.createTopic(client, 'orders')
  await produce(client, 'orders', batchOf([RECORD]))
})
afterAll(() => broker.stop())

const backup = (line: string) => runCli(broker.port, `backup ${line}`)

function contentOf(directory: string): string {
  return readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => readFileSync(`${entry.parentPath}/${entry.name}`, 'latin1'))
    .join()
}

it('every backup command needs the current key, and a rotation rewrites no backup', async () => {
  const repository = testDirectory()
  const data = testDirectory()
  expect(await backup(`create ${repository} ${http} --key-file ${keys}/old`)).toMatchObject({ exitCode: 0 })
  for (const text of [RECORD, 'orders', broker.broker.clusterId])
    expect(contentOf(repository)).not.toContain(text)
  const backups = () => contentOf(`${repository}/packs`) + contentOf(`${repository}/backups`)
  const before = backups()
  const rotated = await backup(`rotate-key ${repository} --key-file ${keys}/old --new-key-file ${keys}/new`)
  expect(rotated).toMatchObject({ exitCode: 0 })
  expect(backups()).toBe(before)

  const commands = [`create ${http}`, 'list', 'prune --keep-last 1', 'verify', `restore --data ${data}`]
  for (const command of [...commands, `schedule ${http}`]) {
    expect(await backup(`${command} ${repository}`)).toMatchObject({
      exitCode: 2,
      notes: [expect.stringContaining('is encrypted')],
    })
    expect(await backup(`${command} ${repository} --key-file ${keys}/old`)).toMatchObject({
      exitCode: 2,
      notes: [expect.stringContaining('wrong encryption key')],
    })
  }
  for (const command of commands)
    expect(await backup(`${command} ${repository} --key-command 'cat ${keys}/new'`)).toMatchObject({
      exitCode: 0,
    })
  expect(contentOf(`${data}/orders-0`)).toContain(RECORD)
})

it('a schedule takes its key from the environment and continues through a rotation', async () => {
  const repository = testDirectory()
  const io = new FakeIo(systemEnvironment)
  io.variables['MILLRACE_BACKUP_KEY_FILE'] = `${keys}/old`
  const line = `backup schedule ${repository} --every 20ms ${http} --bootstrap 127.0.0.1:${broker.port}`
  const running = runProgram(line.split(' '), io)
  await until(() => io.notes.length > 0)
  const rotated = await backup(`rotate-key ${repository} --key-file ${keys}/old --new-key-file ${keys}/new`)
  const count = io.notes.length
  await until(() => io.notes.length > count + 1)
  io.interrupt()
  expect([rotated.exitCode, await running]).toEqual([0, 0])
  expect(io.notes.filter((note) => !note.startsWith('created backup'))).toEqual([])
  expect(await backup(`verify ${repository} --key-file ${keys}/new`)).toMatchObject({ exitCode: 0 })
})

it.each([
  ["--key-file ''", 'must not be empty'],
  ['--key-file /dev/zero', 'exceeds the limit of 4096 bytes'],
  ['--key-file /no/such/file', 'file not found: /no/such/file'],
  ["--key-command 'echo hunter2'", 'is not an encryption key'],
  ["--key-command 'echo hunter2; exit 3'", 'exited with code 3'],
  ['--key-file a --key-command b', 'not both'],
])('takes no backup with %s', async (option, reason) => {
  const repository = testDirectory()
  const { exitCode, notes } = await backup(`create ${repository} ${http} ${option}`)
  expect(exitCode).not.toBe(0)
  expect(notes).toEqual([expect.stringContaining(reason)])
  expect(notes[0]).not.toContain('hunter2')
  expect(readdirSync(repository)).toEqual(['lock'])
})

it('a restore asks for the config file only if the backup has users or ACLs', async () => {
  const startAdvice = async () => {
    const repository = testDirectory()
    await backup(`create ${repository} ${http}`)
    const { notes } = await backup(`restore ${repository} --data ${testDirectory()}`)
    return notes.find((note) => note.startsWith('start the broker'))
  }
  expect(await startAdvice()).not.toContain('--config')
  expect(await runCli(broker.port, `user create ann --password-file ${keys}/new`)).toMatchObject({
    exitCode: 0,
  })
  expect(await startAdvice()).toContain('--config FILE')
})
