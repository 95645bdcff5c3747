import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { errorName } from '../../../../src/protocol/error-codes.ts'
import { edit } from '../../../harness/mutant.ts'
import { JOINS } from '../../../integration/authorization/group-protocol-requests.ts'
import { BrokerCluster } from '../../../support/brokers/broker-cluster.ts'
import { runCli } from '../../../support/clients/run-cli.ts'
import { WireClient } from '../../../support/clients/wire-client.ts'
import { freePorts } from '../../../support/runtime/free-ports.ts'
import { builtFile } from '../../../support/runtime/package-root.ts'

const CURRENT = builtFile('bin/millrace.cjs')
const WAIT = { timeout: 60_000 }

/** Returns the entry point of a release at level 1: a simulated one, unless the environment names a real one. */
async function previousRelease(): Promise<string> {
  // Only the compiled module can locate the build that it copies.
  const { buildMutantBroker }: typeof import('../build-mutant.ts') = await import(
    builtFile('test/process/crash/build-mutant.js')
  )
  const edits = [edit('src/broker/metadata/features.js', 'RELEASE_LEVEL_MAX = 3;', 'RELEASE_LEVEL_MAX = 1;')]
  return process.env['MILLRACE_PREVIOUS_RELEASE'] ?? (await buildMutantBroker({ name: 'level 1', edits }))
}

/** Joins a group of each type at every broker, and returns the results other than NOT_COORDINATOR. */
async function joinResults(ports: readonly number[]): Promise<string[]> {
  const results: string[] = []
  for (const port of ports) {
    const client = await WireClient.open(port)
    for (const type of ['Consumer', 'Share', 'Streams'] as const) {
      await client.call('FindCoordinator', 3, { key: type, keyType: 0, coordinatorKeys: [] })
      const { errorCode } = await client.call(
        `${type}GroupHeartbeat`,
        type === 'Streams' ? 0 : 1,
        JOINS[type](type, 't'),
      )
      results.push(errorName(errorCode))
    }
    client.close()
  }
  return results.filter((result) => result !== 'NOT_COORDINATOR')
}

async function setFeature(port: number, feature: string, maxVersionLevel: number): Promise<string> {
  const client = await WireClient.open(port)
  const featureUpdates = [{ feature, maxVersionLevel, allowDowngrade: false, upgradeType: 1 }]
  const { errorCode } = await client.call('UpdateFeatures', 2, {
    featureUpdates,
    timeoutMs: 30_000,
    validateOnly: false,
  })
  client.close()
  return errorName(errorCode)
}

it('enables the group protocols only when a rolling upgrade is finalized', async () => {
  const previous = await previousRelease()
  let release = previous
  const directory = mkdtempSync(join(tmpdir(), 'millrace-upgrade-'))
  const ports = await freePorts(6)
  const hosts = ports
    .splice(3)
    .map((peerPort, index) => ({ host: '127.0.0.1', port: ports[index]!, peerPort }))
  const cluster = new BrokerCluster({
    directory,
    hosts,
    settings: { 'offsets.topic.num.partitions': '3' },
    entryOf: () => release,
  })
  onTestFinished(async () => {
    await cluster.killAll()
    rmSync(directory, { recursive: true })
  })
  const port = ports[0]!
  const restart = async (id: number, entry: string) => {
    release = entry
    await cluster.stop(id)
    await cluster.start(id)
    expect(await runCli(port, 'cluster health --brokers 3 --wait 1m')).toMatchObject({ exitCode: 0 })
  }
  await cluster.startAll()
  await runCli(port, 'topic create t')
  for (const id of cluster.ids) {
    await restart(id, CURRENT)
    await expect.poll(() => joinResults(ports), WAIT).toEqual(Array(9).fill('UNSUPPORTED_VERSION'))
  }
  await restart(3, previous)
  await expect.poll(() => setFeature(port, 'group.version', 1), WAIT).toBe('INVALID_UPDATE_VERSION')
  await restart(3, CURRENT)
  await expect.poll(() => setFeature(port, 'group.version', 1), WAIT).toBe('NONE')
  expect(await joinResults(ports)).not.toContain('UNSUPPORTED_VERSION')
  await expect.poll(() => joinResults(ports), WAIT).toEqual(['NONE', 'NONE', 'NONE'])
  expect(await setFeature(port, 'share.version', 0)).toBe('INVALID_UPDATE_VERSION')
  await expect(restart(3, previous)).rejects.toThrow('run the release that last used this data directory')
}, 180_000)
