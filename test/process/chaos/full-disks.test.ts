import { spawnSync } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, expect, it } from 'vitest'
import { defaultApiVersionsRequest } from '../../../src/protocol/generated/connection.ts'
import { batchBytes } from '../../../src/protocol/record-batch.ts'
import { decodeRecords } from '../../../src/protocol/records.ts'
import { type BrokerProcess, startBroker } from '../../support/brokers/broker-process.ts'
import { batchOf, createTopics, fetchOne, produce } from '../../support/clients/kafka-request-helpers.ts'
import { WireClient } from '../../support/clients/wire-client.ts'
import { runUnchecked } from '../../support/runtime/child-process.ts'
import { freePorts } from '../../support/runtime/free-ports.ts'
import { builtFile } from '../../support/runtime/package-root.ts'
import { testDirectory } from '../../support/runtime/test-directory.ts'
import { sleep } from '../../support/runtime/wait.ts'

const BROKERS = 3
const DISK_MB = 48
const RECOVERY_MS_MAX = 60_000

const mounted: string[] = []
const brokers: BrokerProcess[] = []
afterEach(async () => {
  await Promise.all(brokers.splice(0).map((broker) => broker.kill()))
  for (const path of mounted.splice(0)) spawnSync('umount', [path])
})

/** Mounts a small tmpfs. Returns a data directory on it, or null if mounting is not permitted. */
function mountSmallDisk(path: string): string | null {
  mkdirSync(path)
  const { status } = spawnSync('mount', ['-t', 'tmpfs', '-o', `size=${DISK_MB}m`, 'tmpfs', path])
  if (status !== 0) return null
  mounted.push(path)
  return join(path, 'data')
}

async function startCluster(disks: readonly string[]): Promise<readonly WireClient[]> {
  const ports = await freePorts(BROKERS)
  for (const [index, dataDirectory] of disks.entries()) {
    const settings = {
      'peer.listener': `127.0.0.1:${ports[index]}`,
      'offsets.topic.num.partitions': '1',
      ...(index === 0 ? {} : { 'peer.join': `127.0.0.1:${ports[0]}` }),
    }
    brokers.push(await startBroker({ dataDirectory, settings }))
  }
  const clients = await Promise.all(brokers.map(({ port }) => WireClient.open(port)))
  // A broker closes a connection that stays silent after it is opened.
  for (const client of clients) await client.call('ApiVersions', 0, defaultApiVersionsRequest())
  return clients
}

/** Tries each broker in turn. Resolves to the record's offset, or null if all attempts fail. */
async function produceWithRetries(
  clients: readonly WireClient[],
  topic: string,
  value: string,
  attempts: number,
) {
  for (let left = attempts; left > 0; left--) {
    for (const client of clients) {
      const { errorCode, baseOffset } = await produce(client, topic, batchOf([value]))
      if (errorCode === 0) return Number(baseOffset)
    }
    await sleep(200)
  }
  return null
}

function valuesIn(batches: Buffer): ReadonlyMap<number, string> {
  const values = new Map<number, string>()
  for (let at = 0; at < batches.length; at += batchBytes(batches, at))
    for (const { offset, value } of decodeRecords(batches, at)) values.set(offset, value!.toString())
  return values
}

it('loses no records when all disks fill up, and recovers after a topic is deleted', async ({ skip }) => {
  const directory = testDirectory()
  const disks = Array.from({ length: BROKERS }, (_, index) => mountSmallDisk(join(directory, `${index}`)))
  if (disks.includes(null)) return skip('mounting file systems is not permitted')
  const clients = await startCluster(disks as string[])
  const createErrorCode = await createTopics(
    clients[0]!,
    ['large', 'small'],
    {},
    { replicationFactor: BROKERS },
  )
  expect(createErrorCode).toBe(0)
  const acknowledged = new Map<number, string>()
  const large = 'x'.repeat(900_000)
  for (let number = 0; ; number++) {
    const offset = await produceWithRetries(clients, 'small', `${number}`, 25)
    if (offset === null) break
    acknowledged.set(offset, `${number}`)
    await produceWithRetries(clients, 'large', large, 1)
  }
  expect(acknowledged.size).toBeGreaterThan(10)
  const health = ['cluster', 'health', '--bootstrap', brokers[0]!.bootstrap]
  expect((await runUnchecked(process.execPath, [builtFile('bin/millrace.cjs'), ...health])).stdout).toMatch(
    /delete topics/,
  )
  const topics = { topics: [], topicNames: ['large'], timeoutMs: 30_000 }
  expect((await clients[0]!.call('DeleteTopics', 5, topics)).responses[0]!.errorCode).toBe(0)
  expect(await produceWithRetries(clients, 'small', 'after', RECOVERY_MS_MAX / 200)).not.toBeNull()
  for (const client of clients) {
    const { records, errorCode } = await fetchOne(client, 'small', { fetchOffset: 0 })
    if (errorCode !== 0) continue
    const found = valuesIn(records!)
    for (const [offset, value] of acknowledged) expect(found.get(offset)).toBe(value)
  }
  for (const client of clients) client.close()
})
