import { afterEach, expect, it } from 'vitest'
import { MemoryBroker } from '../../../test/support/brokers/memory-broker.ts'
import { batchOf, produce } from '../../../test/support/clients/kafka-request-helpers.ts'
import { runCli } from '../../../test/support/clients/run-cli.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { MemoryFileSystem } from '../../storage/files/memory-file-system.ts'

let broker: MemoryBroker
afterEach(() => broker.stop().catch(() => {}))

const health = (...options: string[]) => runCli(broker.port, ['cluster health', ...options].join(' '))

async function startOn(fileSystem: MemoryFileSystem) {
  broker = await MemoryBroker.start({}, { fileSystem })
  const client = await broker.connect()
  await broker.createTopic(client, 't')
  return client
}

it('reports a full disk as unhealthy until space is available', async () => {
  const fileSystem = new MemoryFileSystem()
  const client = await startOn(fileSystem)
  expect((await health()).exitCode).toBe(0)
  fileSystem.capacityBytes = fileSystem.usedBytes() + 10
  expect((await produce(client, 't', batchOf(['x'.repeat(5000)]))).errorCode).toBe(
    ERROR_CODES.KAFKA_STORAGE_ERROR,
  )
  const { exitCode, lines } = await health()
  expect(exitCode).toBe(1)
  expect(lines[0]).toMatch(/^unhealthy: brokers 1/)
  expect(lines.slice(1).join('\n')).toMatch(
    /^broker 1 is out of disk space in .* and rejects writes\n {2}Add disk space, delete topics/,
  )
  expect(JSON.parse((await health('--json')).lines[0]!)).toMatchObject({
    healthy: false,
    disks: [{ broker_id: 1, state: 'full' }],
  })
  fileSystem.capacityBytes = Number.POSITIVE_INFINITY
  expect((await health('--wait 30s')).exitCode).toBe(0)
})

it('reports a failed disk as unhealthy', async () => {
  const fileSystem = new MemoryFileSystem()
  const client = await startOn(fileSystem)
  fileSystem.onOperation = ({ kind }) => (kind === 'sync' ? 'io' : null)
  await produce(client, 't', batchOf(['x']))
  const { exitCode, lines } = await health()
  expect(exitCode).toBe(1)
  expect(lines.join()).toMatch(/broker 1 cannot use .*Check the broker's disk and log/)
})

it('reports a corrupt log as unhealthy and names the partition', async () => {
  const fileSystem = new MemoryFileSystem()
  const client = await startOn(fileSystem)
  await broker.createTopic(client, 'whole')
  for (const value of ['first', 'second']) await produce(client, 't', batchOf([value]))
  await broker.stop()
  const path = '/data/t-0/00000000000000000000.log'
  fileSystem.poke(path, 0, Buffer.alloc(fileSystem.peek(path).length))
  await broker.restart()
  const { exitCode, lines } = await health()
  expect([exitCode, lines]).toEqual([
    1,
    [
      expect.stringMatching(/^unhealthy: brokers 1/),
      expect.stringMatching(/^partitions with an offline replica.*: t \[0\]$/),
      'broker 1: replicas that are corrupt or being repaired: t [0]',
      "  Check the broker's disk and log.",
      expect.stringMatching(/^time zone data: /),
    ],
  ])
  expect(JSON.parse((await health('--json')).lines[0]!)).toMatchObject({
    healthy: false,
    offline: [{ topic: 't', partition: 0 }],
  })
})

it('reports fewer live brokers than --brokers as unhealthy', async () => {
  await startOn(new MemoryFileSystem())
  expect(await health('--brokers 1')).toMatchObject({ exitCode: 0 })
  const { exitCode, lines } = await health('--brokers 3')
  expect([exitCode, lines[1]]).toEqual([1, 'expected at least 3 live brokers, found 1'])
})
