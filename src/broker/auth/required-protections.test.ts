import { expect, it } from 'vitest'
import { MemoryBroker } from '../../../test/support/brokers/memory-broker.ts'
import { EmbeddedBroker } from '../../embedded/embedded-broker.ts'
import { MemoryFileSystem } from '../../storage/files/memory-file-system.ts'
import { NON_KAFKA_LISTENERS } from '../options/listeners.ts'

type Settings = Record<string, string>

const ADDRESS = '127.0.0.1:0'
const SASL = { listeners: `SASL_PLAINTEXT://${ADDRESS}`, 'sasl.enabled.mechanisms': 'SCRAM-SHA-256' }
const SECURED = {
  ...SASL,
  'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
}
const MIXED = { listeners: `SASL_PLAINTEXT://${ADDRESS},PLAINTEXT://localhost:0` }

async function runOn(disk: MemoryFileSystem, settings: Settings): Promise<void> {
  await (await EmbeddedBroker.start({ disk, settings })).close()
}

it.each<[string, Settings]>([
  ['kafka,any-kafka', { listeners: `PLAINTEXT://${ADDRESS}` }],
  ['kafka', MIXED],
  ['acls', { 'authorizer.class.name': '' }],
  ['default-deny', { 'allow.everyone.if.no.acl.found': 'true' }],
  ...NON_KAFKA_LISTENERS.filter((name) => name !== 'PORTAL')
    .map((name) => name.toLowerCase())
    .map((name): [string, Settings] => [name, { [`${name}.listener`]: ADDRESS }]),
])('a secured directory does not start without %s, even with --insecure', async (names, slip) => {
  const disk = new MemoryFileSystem()
  await runOn(disk, SECURED)
  await expect(runOn(disk, { ...SECURED, ...slip, 'listeners.remote': 'true' })).rejects.toThrow(
    `--allow-unsecured ${names} (`,
  )
  await runOn(disk, SECURED)
})

it('a waiver covers only its protections, and only one start unless it is permanent', async () => {
  const disk = new MemoryFileSystem()
  await runOn(disk, {})
  await runOn(disk, SECURED)
  await expect(runOn(disk, { 'security.allow.unsecured': 'acls' })).rejects.toThrow('is secured')
  await expect(runOn(disk, { 'security.allow.unsecured': 'kafka,any-kafka,acls,permanent' })).rejects.toThrow(
    'permanently',
  )
  await runOn(disk, { 'security.allow.unsecured': 'kafka,any-kafka,acls' })
  await expect(runOn(disk, {})).rejects.toThrow('is secured')
  await runOn(disk, { 'security.allow.unsecured': 'kafka,any-kafka,acls,permanently' })
  await runOn(disk, {})
})

it('a partly secured directory keeps its open listener, but needs its secured one', async () => {
  const disk = new MemoryFileSystem()
  for (const _ of ['first', 'again']) await runOn(disk, { ...SASL, ...MIXED })
  await expect(runOn(disk, {})).rejects.toThrow('--allow-unsecured any-kafka (')
})

it('a broker without the security settings neither joins a secured cluster nor waits for its quorum', async () => {
  const peer = { 'peer.listener': ADDRESS }
  const first = await MemoryBroker.start({ ...SECURED, ...peer })
  const join = { ...peer, 'peer.join': `127.0.0.1:${first.peerPort}` }
  const disk = new MemoryFileSystem()
  try {
    await expect(runOn(disk, join)).rejects.toThrow('is secured')
    expect(await disk.list('/millrace')).toEqual(['joining-directory-id'])
    await runOn(disk, { ...SECURED, ...join })
  } finally {
    await first.stop()
  }
  await expect(runOn(disk, join)).rejects.toThrow('is secured')
})
