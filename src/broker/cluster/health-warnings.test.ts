import { expect, it } from 'vitest'
import { ManualEnvironment } from '../../base/environment.ts'
import { BrokerOptions } from '../options/broker-options.ts'
import { NO_DYNAMIC_CONFIGS } from '../options/resolved-option.ts'
import {
  type BrokerFacts,
  brokerWarnings,
  type ClusterFacts,
  clusterWarnings,
  resourceWarnings,
} from './health-warnings.ts'

const DAY_MS = 86_400_000
const PRODUCTION = {
  listeners: 'SASL_SSL://:9092',
  'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'auto.create.topics.enable': 'false',
}
const LOCAL = BrokerOptions.from({
  listeners: 'PLAINTEXT://127.0.0.1:9092',
  'http.listener': 'localhost:9644',
})
const BACKUP = { repository: '/backups', ageMs: 5_000, intervalMs: 10_000, isEncrypted: true, behindCount: 0 }

const set = (settings: Record<string, string>) => ({
  options: BrokerOptions.from({ ...PRODUCTION, ...settings }),
})
const brokersAt = (hosts: string, hostId?: string) => ({
  brokers: [...hosts].map((host, id) => ({ id, hostId, peerAddress: { host, port: 9192 + id } })),
})
const expiresIn = (days: number) => ({ certificates: [{ listener: 'SASL_SSL', remainingMs: days * DAY_MS }] })

it.each<[string[], Partial<BrokerFacts>]>([
  [[], {}],
  [[], { options: LOCAL, unscrapedMs: DAY_MS }],
  [[], set({ 'auto.create.topics.enable': 'true', 'peer.listener': ':9192', 'peer.secret': 'x' })],
  [[], set({ 'webhook.portal.listener': ':9645', 'webhook.portal.url': 'https://example.com' })],
  [['listener-unencrypted'], set({ 'webhook.portal.listener': ':9645' })],
  [['listener-unencrypted'], set({ listeners: 'SASL_PLAINTEXT://:9092' })],
  [['listener-unauthenticated'], set({ 'http.listener': ':9644' })],
  [['acls-off'], set({ 'allow.everyone.if.no.acl.found': 'true' })],
  [['listener-unauthenticated', 'acls-off', 'auto-create-topics'], { options: BrokerOptions.from({}) }],
  [['certificate-expiring'], expiresIn(13)],
  [
    ['durability-cached'],
    { dynamicConfigs: { broker: new Map(), cluster: new Map([['durability', 'cached']]) } },
  ],
  [['metrics-unscraped'], { unscrapedMs: 660_000 }],
  [['metrics-unscraped'], { unscrapedMs: null }],
])('a broker gets the warnings %j (case %#)', (kinds, facts) => {
  const good = { ...set({}), ...expiresIn(15), dynamicConfigs: NO_DYNAMIC_CONFIGS, unscrapedMs: 15_000 }
  expect(brokerWarnings({ ...good, ...facts }).map(({ kind }) => kind)).toEqual(kinds)
})

it.each<[string[], Partial<ClusterFacts>]>([
  [[], {}],
  [[], brokersAt('abc')],
  [[], brokersAt('aa', 'one machine')],
  [[], { options: LOCAL, backup: null, ...brokersAt('aa') }],
  [[], { options: LOCAL, backup: { ...BACKUP, intervalMs: null, ageMs: 9 * DAY_MS } }],
  [['backup-old'], { options: LOCAL, backup: { ...BACKUP, ageMs: DAY_MS } }],
  [['backup-missing'], { backup: null }],
  [['backup-old', 'backup-partial'], { backup: { ...BACKUP, ageMs: null, behindCount: 1 } }],
  [['backup-unencrypted'], { backup: { ...BACKUP, isEncrypted: false } }],
  [['replication-low'], { thinTopics: ['orders'] }],
  [['two-hosts'], brokersAt('ab')],
  [['brokers-share-machine'], brokersAt('aab')],
])('a cluster gets the warnings %j (case %#)', (kinds, facts) => {
  const good = { ...set({}), ...brokersAt('a'), backup: BACKUP, thinTopics: [] }
  expect(clusterWarnings({ ...good, ...facts }).map(({ kind }) => kind)).toEqual(kinds)
})

it('merges the resources of one condition, and names only those that the client may describe', async () => {
  const condition = (kind: string) =>
    ({ kind, label: `${kind} queues`, nextStep: 'Act.', type: 'queue' }) as const
  const found = [
    ...[...'aXbcdefg'].flatMap((name) => [{ condition: condition('full'), name }, null]),
    { condition: condition('stalled'), name: 'X' },
  ]
  expect(await resourceWarnings(new ManualEnvironment(), found, (_, name) => name !== 'X')).toEqual([
    { kind: 'full', message: 'full queues: a, b, c, d, e, and 3 more', nextStep: 'Act.' },
    { kind: 'stalled', message: 'stalled queues: 1 that you may not describe', nextStep: 'Act.' },
  ])
})
