import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { testDirectory } from '../../../test/support/runtime/test-directory.ts'
import { BrokerOptions } from '../../broker/options/broker-options.ts'
import { nodeFileSystem } from '../../storage/files/node-file-system.ts'
import { checkProduction, type HostFacts, readHostFacts } from './production-checks.ts'

const READY: HostFacts = {
  nowMs: Date.parse('2027-01-01'),
  nodeMajor: 24,
  freeShare: 0.25,
  openFiles: 65_536,
  isClockSynchronized: true,
  isSupervised: true,
  caKeyPath: null,
}
const MEMBER = { 'node.id': '1', 'peer.listener': ':9192', 'peer.initial.brokers': 'a.example:9192' }

const optionsOf = (settings: Readonly<Record<string, string>>) =>
  BrokerOptions.from(new Map(Object.entries(settings)))

function findings(facts: Partial<HostFacts>, settings: Readonly<Record<string, string>> = MEMBER): string[] {
  return checkProduction(optionsOf(settings), { ...READY, ...facts }).map(
    (each) => `${each.status} ${each.message}`,
  )
}

it.each<Partial<HostFacts>>([{}, { nodeMajor: 22 }, { nodeMajor: 28 }, { isSupervised: null }])(
  'accepts a machine with %j',
  (facts) => expect(findings(facts)).toEqual([expect.stringMatching(/^ok /)]),
)

it.each<[Partial<HostFacts>, string]>([
  [{ nodeMajor: 20 }, 'Node 20 has no long-term support'],
  [{ nodeMajor: 25 }, 'Node 25 has no long-term support'],
  [{ nodeMajor: 22, nowMs: Date.parse('2027-05-01') }, 'Node 22 has no long-term support'],
  [{ freeShare: 0.249 }, '24% of the disk is free'],
  [{ openFiles: 65_535 }, 'the open file limit is 65535'],
  [{ isClockSynchronized: false }, 'the clock is not synchronized'],
  [{ isClockSynchronized: null }, 'cannot determine whether the clock is synchronized'],
  [{ isSupervised: false }, 'the running broker is not a system service'],
  [{ caKeyPath: '/etc/millrace/ca.key' }, '/etc/millrace/ca.key lets'],
])('warns about a machine with %j', (facts, message) => {
  expect(findings(facts)).toEqual([expect.stringContaining(`warn ${message}`)])
})

it('says that it has not checked the supervisor of a broker that it cannot see', () => {
  expect(findings({ isSupervised: null })).toEqual([expect.stringContaining('supervisor was not checked')])
})

it('warns about settings that would keep a broker from rejoining its cluster', () => {
  expect(findings({}, { 'peer.listener': ':9192', 'peer.join': 'a.example:9192' })).toEqual([
    expect.stringContaining('node.id is not set'),
    expect.stringContaining('no list of its peers'),
  ])
  expect(findings({}, { ...MEMBER, 'peer.initial.brokers': 'a.example:9192,10.0.0.2:9192' })).toEqual([
    expect.stringContaining('IP addresses (10.0.0.2:9192)'),
  ])
  expect(findings({}, {})).toEqual([expect.stringMatching(/^ok /)])
})

it.runIf(process.platform === 'linux')('finds the running broker and a CA key on this machine', async () => {
  const directory = testDirectory()
  const options = optionsOf({ 'log.dirs': directory, 'ssl.truststore.location': join(directory, 'ca.pem') })
  expect(readHostFacts(options, 0)).toMatchObject({ isSupervised: null, caKeyPath: null })
  writeFileSync(join(directory, 'ca.key'), '')
  const lock = await nodeFileSystem.lock(join(directory, '.lock'), 'process 1')
  const facts = readHostFacts(options, 0)
  lock.release()
  expect(facts).toMatchObject({ isSupervised: expect.any(Boolean), caKeyPath: join(directory, 'ca.key') })
})
