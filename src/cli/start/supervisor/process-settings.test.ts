import { describe, expect, it } from 'vitest'
import { BrokerOptions } from '../../../broker/options/broker-options.ts'
import { plannedPorts, processSettings } from './process-settings.ts'

const BASE = {
  'log.dirs': '/data',
  listeners: 'PLAINTEXT://127.0.0.1:9092',
  'peer.listener': '127.0.0.1:9192',
}
const HOST = { count: 3, hostId: 'host-a', secret: 'generated', portalUrl: null }

function settingsOf(index: number, configured: Record<string, string>, isNew = true) {
  const values = new Map(Object.entries({ ...BASE, ...configured }))
  const start = { index, isNew, seed: index === 0 ? null : { host: 'a.example', port: 9192 } }
  const settings = processSettings(values, BrokerOptions.from(values), HOST, start)
  BrokerOptions.from(settings)
  return Object.fromEntries(settings)
}

describe('processSettings', () => {
  const member = {
    'node.id': '2',
    listeners: 'PLAINTEXT://:9092,SSL://[::1]:0',
    'advertised.listeners': 'PLAINTEXT://a.example:19092',
    'http.listener': ':9644',
    'http.advertised.url': 'https://a.example:8443',
    'peer.listener': ':9192',
    'peer.advertised.listener': 'a.example:9192',
    'peer.initial.brokers': 'a.example:9192,b.example:9192',
  }

  it('lets process 0 stand for its host in the cluster, and keep the data directory', () => {
    expect(settingsOf(0, member)).toMatchObject({
      'node.id': '2',
      'log.dirs': '/data',
      listeners: 'PLAINTEXT://:9093,SSL://[::1]:0',
      'peer.advertised.listener': 'a.example:9192',
      'peer.initial.brokers': member['peer.initial.brokers'],
    })
  })

  it('gives another process its own ID, directory, ports and advertised addresses', () => {
    expect(settingsOf(2, member)).toEqual({
      'node.id': '2002',
      'log.dirs': '/data/processes/2',
      listeners: 'PLAINTEXT://:9095,SSL://[::1]:0',
      'advertised.listeners': 'PLAINTEXT://a.example:19095',
      'http.listener': ':9647',
      'http.advertised.url': 'https://a.example:8446',
      'peer.listener': ':9194',
      'peer.advertised.listener': 'a.example:9194',
      'peer.join': 'a.example:9192',
      processes: '3',
      'broker.host.id': 'host-a',
      'quota.scope': 'cluster',
      'auto.replica.rebalance.enable': 'true',
    })
  })

  it('keeps port 0, which stands for the bound port, in the advertised URL', () => {
    const configured = { 'http.advertised.url': 'http://a.example:0' }
    expect(settingsOf(1, configured)).toMatchObject(configured)
  })

  it('lets an existing process keep the ID in its directory', () => {
    expect(settingsOf(1, member, false)).not.toHaveProperty(['node.id'])
  })

  it("prefers the operator's settings to its defaults", () => {
    const configured = { 'quota.scope': 'broker', 'auto.replica.rebalance.enable': 'false' }
    expect(settingsOf(1, configured)).toMatchObject(configured)
  })

  it.each([
    ['clients must authenticate', { listeners: 'SASL_PLAINTEXT://127.0.0.1:9092' }, 'generated'],
    ['the peer listener is off', { 'peer.listener': 'none' }, 'generated'],
    ['the operator has set one', { listeners: 'SASL_PLAINTEXT://:9092', 'peer.secret': 'own' }, 'own'],
    ['nothing is secured', {}, undefined],
  ])('chooses the peer secret if %s', (_case, configured, secret) => {
    expect(settingsOf(1, configured)['peer.secret']).toBe(secret)
  })
})

it.each([
  ['PLAINTEXT://:9092,SSL://:9093', 'listener SSL needs the ports 9093 to 9096, but port 9093 belongs to'],
  ['PLAINTEXT://:65534', 'port 65536 does not exist'],
])('rejects the listeners %s for three processes', (listeners, message) => {
  expect(() => plannedPorts(BrokerOptions.from({ ...BASE, listeners }), 3)).toThrow(message)
})
