import { expect, it } from 'vitest'
import { BrokerOptions } from '../options/broker-options.ts'
import { compareDigests, configDigests } from './config-comparison.ts'
import { configWarnings } from './health-warnings.ts'

type Settings = Record<string, string>

function digestsOf(settings: Settings, cluster: Settings = {}, broker: Settings = {}) {
  const dynamicConfigs = {
    cluster: new Map(Object.entries(cluster)),
    broker: new Map(Object.entries(broker)),
  }
  return configDigests(BrokerOptions.from(settings), { clusterId: 'c', dynamicConfigs })
}
const compare = (...all: (ReturnType<typeof digestsOf> | null)[]) =>
  compareDigests(new Map(all.map((digests, index) => [index + 1, digests])))
const differing = (...all: Parameters<typeof compare>) => compare(...all).differences.map(({ name }) => name)
const jaas = (options: string) => `PlainLoginModule required ${options};`

it.each<[string, string | null, string]>([
  ['egress.allowed.networks', null, '10.0.0.0/8'],
  ['webhook.portal.listener', 'none', 'b:9645'],
  ['listeners', 'PLAINTEXT://a:1', 'PLAINTEXT://b:1,SSL://b:2'],
  ['log.encryption.key.file', null, '/key'],
  ['delegation.token.secret.key', 'one', 'two'],
  ['sasl.jaas.config', jaas('user_a="1"'), jaas('user_a="2"')],
  ['listener.name.ssl.ssl.client.auth', null, 'none'],
])('reports %s with %s and %s', (name, first, second) => {
  expect(
    differing(digestsOf(first === null ? {} : { [name]: first }), digestsOf({ [name]: second })),
  ).toEqual([name])
})

it.each<[string, string | null, string]>([
  ['node.id', '1', '2'],
  ['num.io.threads', '1', '2'],
  ['auto.create.topics.enable', null, 'TRUE'],
  ['webhook.portal.listener', 'a:1', 'b:2'],
  ['resp.listener', null, 'none'],
  ['listeners', 'SSL://a:1,plaintext://a:2', 'PLAINTEXT://b:3,SSL://b:4'],
  ['security.bootstrap.users', 'a=salted', 'a=salted differently'],
  [
    'sasl.jaas.config',
    jaas('username="b1" user_a="1" user_b="2"'),
    jaas('username="b2" user_b="2" user_a="1"'),
  ],
  ['listener.name.ssl.ssl.keystore.location', '/1.pem', '/2.pem'],
])('accepts %s with %s and %s', (name, first, second) => {
  expect(
    differing(digestsOf(first === null ? {} : { [name]: first }), digestsOf({ [name]: second })),
  ).toEqual([])
})

it('compares the values that are in effect after dynamic configs', () => {
  const [one, two, three] = ['1', '2', '3'].map((count) => ({ 'min.insync.replicas': count }))
  expect(differing(digestsOf(one!, three), digestsOf(two!, three))).toEqual([])
  expect(differing(digestsOf({}, three), digestsOf({}, three, two))).toEqual(['min.insync.replicas'])
})

it('names the brokers of each value, and those that did not respond', () => {
  const [a, b] = ['a', 'b'].map((key) => digestsOf({ 'delegation.token.secret.key': key }))
  expect(configWarnings(compare(a!, digestsOf({}), b!, null, a!)).map(({ message }) => message)).toEqual([
    'the brokers differ in delegation.token.secret.key: one value on brokers 1, 5; the default on broker 2; another value on broker 3',
    'brokers whose configs could not be compared: 4',
  ])
})
