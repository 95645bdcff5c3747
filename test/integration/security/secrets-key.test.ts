import { afterEach, expect, test } from 'vitest'
import { formatKeyFile, Keyring, parseKeyFile } from '../../../src/model/security/keyring.ts'
import { readFileIfExists, replaceFileAtomically } from '../../../src/storage/files/file-system.ts'
import { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { type Member, MemoryCluster } from '../../support/brokers/memory-cluster.ts'
import { runCliOnClock } from '../../support/clients/run-cli.ts'
import { until } from '../../support/runtime/wait.ts'

const PATH = '/data/secrets.key'
let cluster: MemoryCluster | undefined

afterEach(async () => {
  await cluster?.stop()
  cluster = undefined
})

async function keyFileOf({ broker }: Pick<Member, 'broker'>): Promise<string> {
  return String((await readFileIfExists(broker.fileSystem, PATH)) ?? '')
}

/** Waits until all brokers have a key file, and returns the distinct files. */
async function keyFiles(): Promise<readonly string[]> {
  for (;;) {
    const files = await Promise.all(cluster!.members.map(keyFileOf))
    if (!files.includes('')) return [...new Set(files)]
    await cluster!.pass(100)
  }
}

async function diskWith(text: string): Promise<MemoryFileSystem> {
  const fileSystem = new MemoryFileSystem()
  await fileSystem.makeDirectory('/etc')
  await replaceFileAtomically(fileSystem, '/etc', 'key', Buffer.from(text))
  return fileSystem
}

test('brokers share one key after they join, after one loses it, and after all lose it', async () => {
  cluster = await MemoryCluster.start()
  const original = await keyFiles()
  expect(original).toHaveLength(1)
  const { broker } = cluster.members[0]!
  await cluster.done(broker.restartInPlace(() => broker.fileSystem.unlink(PATH)))
  expect(await keyFiles()).toEqual(original)

  for (const member of cluster.members) await member.broker.fileSystem.unlink(PATH)
  let stoppedCount = 0
  const allStopped = async (): Promise<void> => {
    stoppedCount++
    await until(() => stoppedCount === 3)
  }
  await cluster.done(Promise.all(cluster.members.map((member) => member.broker.restartInPlace(allStopped))))
  const renewed = await keyFiles()
  expect(renewed).toHaveLength(1)
  expect(renewed).not.toEqual(original)
})

test('a broker with a different key reports both key IDs', async () => {
  cluster = await MemoryCluster.start({}, 2)
  const [clusterKeyId] = new Keyring(parseKeyFile((await keyFiles())[0]!)!).keyIds
  const key = Buffer.alloc(32, 7)
  const mismatched = await cluster.join(
    { 'secrets.key.file': '/etc/key' },
    await diskWith(formatKeyFile([key])),
  )
  const message = `the secrets key ${new Keyring([key]).keyIds[0]} of broker 3 differs from the cluster's (broker 1 has key ${clusterKeyId}, broker 2 has key ${clusterKeyId})`
  await cluster.until(() => mismatched.lines.join().includes(message))
  const { out } = await runCliOnClock(cluster, mismatched.broker.port, 'cluster health')
  expect(out).toContain(message)
  expect(out).not.toMatch(/of broker [12] differs/)
})

test('a key that the operator supplies is not sent without TLS', async () => {
  cluster = await MemoryCluster.start({}, 0)
  await cluster.join({ 'secrets.key.file': '/etc/key' }, await diskWith(formatKeyFile([Buffer.alloc(32, 7)])))
  const joined = await cluster.join()
  await cluster.until(() => joined.lines.join().includes('broker 2 has no secrets key'))
  expect(await keyFileOf(joined)).toBe('')
})

test('a malformed key file is never replaced', async () => {
  await expect(
    MemoryBroker.start({ 'secrets.key.file': '/etc/key' }, { fileSystem: await diskWith('damaged') }),
  ).rejects.toThrow('/etc/key is not a valid secrets key file')
  const broker = await MemoryBroker.start()
  await replaceFileAtomically(broker.fileSystem, '/data', 'secrets.key', Buffer.from('damaged'))
  await broker.restart()
  await broker.stop()
  expect(await keyFileOf({ broker })).toBe('damaged')
})
