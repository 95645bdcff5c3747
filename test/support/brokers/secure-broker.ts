import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { systemEnvironment } from '../../../src/base/environment.ts'
import { parseProperties } from '../../../src/broker/options/properties.ts'
import { runCli } from '../../../src/cli/program.ts'
import { brokerFileName } from '../../../src/cli/security/secure-broker-config.ts'
import type { BuiltInService } from '../../../src/state-machine/service/define-service.ts'
import { FakeIo } from '../fakes/fake-cli-io.ts'
import { MemoryBroker } from './memory-broker.ts'

/**
 * Starts an in-process broker configured by `millrace security init`, on free ports. Client credentials are
 * written to `directory`.
 */
export async function startSecureBroker(
  directory: string,
  overrides: Readonly<Record<string, string>> = {},
  services: readonly BuiltInService[] = [],
): Promise<MemoryBroker> {
  return await startSecured(directory, 1, { 'peer.listener': 'none', ...overrides }, services)
}

/** Starts a cluster of three brokers configured by `millrace security init`. */
export async function startSecureCluster(
  directory: string,
  overrides: Readonly<Record<string, string>> = {},
  services: readonly BuiltInService[] = [],
): Promise<readonly MemoryBroker[]> {
  const start = (nodeId: number, settings: Readonly<Record<string, string>>) =>
    startSecured(
      directory,
      nodeId,
      settings,
      services.map((service) => service.clone()),
    )
  const settings = { 'peer.listener': '127.0.0.1:0', ...overrides }
  const first = await start(1, settings)
  const joining = { ...settings, 'peer.join': `127.0.0.1:${first.peerPort}` }
  return [first, await start(2, joining), await start(3, joining)]
}

async function startSecured(
  directory: string,
  nodeId: number,
  overrides: Readonly<Record<string, string>>,
  services: readonly BuiltInService[] = [],
): Promise<MemoryBroker> {
  const args = ['security', 'init', '--dir', directory, '--broker', String(nodeId)]
  await runCli(args, new FakeIo(systemEnvironment))
  const file = join(directory, brokerFileName(nodeId, 'properties'))
  const settings = parseProperties(readFileSync(file, 'utf8'))
  for (const name of ['advertised.listeners', 'peer.advertised.listener', 'log.dirs']) settings.delete(name)
  return await MemoryBroker.start(
    {
      ...Object.fromEntries(settings),
      listeners: 'SASL_SSL://localhost:0',
      'http.listener': 'none',
      ...overrides,
    },
    { services },
  )
}
