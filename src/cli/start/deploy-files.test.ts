import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { describe, expect, it } from 'vitest'
import { parse } from 'yaml'
import type { BrokerOptions } from '../../broker/options/broker-options.ts'
import { parseAddress } from '../../kafka-client/connection/address.ts'
import { buildBrokerOptions, resolveStartupSettings } from './startup-settings.ts'
import { plannedPorts } from './supervisor/process-settings.ts'

const readDeployFile = (name: string): string =>
  readFileSync(new URL(`../../../deploy/${name}`, import.meta.url), 'utf8')
const CONFIG = fileURLToPath(new URL('../../../deploy/broker.properties', import.meta.url))

/** Resolves the broker options from a `millrace start` command line and deploy/broker.properties. */
function optionsOf(args: readonly string[]): BrokerOptions {
  const string = { type: 'string' as const }
  const options = {
    config: string,
    advertise: string,
    peers: string,
    set: { ...string, multiple: true as const },
  }
  const { values, positionals } = parseArgs({ args: [...args], options, allowPositionals: true })
  expect(positionals).toEqual(['start'])
  expect(values.config).toBe('/etc/millrace/broker.properties')
  const set = (values.set ?? []).map((one) => [
    one.slice(0, one.indexOf('=')),
    one.slice(one.indexOf('=') + 1),
  ])
  const settings = resolveStartupSettings({
    config: CONFIG,
    set: Object.fromEntries(set) as Record<string, string>,
    ...(values.advertise && { advertise: parseAddress(values.advertise)! }),
    ...(values.peers && { peers: values.peers.split(',').map((one) => parseAddress(one)!) }),
  })
  expect(settings.ignored).toEqual([])
  return buildBrokerOptions(settings)
}

const INITIAL_BROKERS = 'peer.initial.brokers'

describe('deployment files', () => {
  it('configure a three-broker cluster for Docker Compose', () => {
    const { services } = parse(readDeployFile('compose.yaml'), { merge: true }) as {
      services: Record<string, { command: string[]; ports: string[] }>
    }
    const names = Object.keys(services)
    for (const [index, name] of names.entries()) {
      const options = optionsOf(services[name]!.command.map((arg) => arg.replace(/\$\{PROCESSES.*/, '4')))
      expect(options.nodeId).toBe(index + 1)
      expect(options.get(INITIAL_BROKERS)).toEqual(names.map((one) => `${one}:9192`))
      const { port } = options.listeners[1]!
      const range = `${port}-${port + options.processCount}`
      expect(services[name]!.ports).toContain(`127.0.0.1:${range}:${range}`)
      expect(plannedPorts(options, options.processCount)).toContain(port + 4)
    }
    expect(names).toHaveLength(3)
  })
})
