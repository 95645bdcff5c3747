import { UnsecuredJWT } from 'jose'
import { expect, it } from 'vitest'
import { ManualEnvironment } from '../../base/environment.ts'
import { silentLogger } from '../../base/logger.ts'
import { BrokerOptions } from '../options/broker-options.ts'
import { jwtChecksOf } from './jwt-checks.ts'

const environment = new ManualEnvironment()
const JAAS = 'listener.name.in.oauthbearer.sasl.jaas.config'
const MODULE = 'org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required'

function checksOf(host: string, protocol: string, settings: Record<string, string>) {
  const options = BrokerOptions.from({
    listeners: `IN://${host}:9093`,
    'listener.security.protocol.map': `IN:${protocol}`,
    ...settings,
  })
  return jwtChecksOf(options, 'IN', { environment, logger: silentLogger })
}

it('tokens without a signature are taken only where the options say so, and nobody else can come', async () => {
  const exp = environment.wallMs() / 1_000 + 60
  const wanted = {
    [JAAS]: `${MODULE} unsecuredValidatorPrincipalClaimName="user" unsecuredValidatorRequiredScope="a";`,
  }
  const checks = checksOf('127.0.0.1', 'SASL_PLAINTEXT', wanted)
  const token = new UnsecuredJWT({ user: 'alice', scope: 'a b', exp }).encode()
  expect(await checks.check(token)).toMatchObject({ isValid: true, user: 'alice' })
  expect(await checks.check(new UnsecuredJWT({ user: 'alice', exp }).encode())).toMatchObject({
    isValid: false,
  })
  expect(() => checksOf('0.0.0.0', 'SASL_PLAINTEXT', wanted)).toThrow(
    'unsigned OAUTHBEARER tokens can be forged',
  )
  expect(() => checksOf('127.0.0.1', 'SASL_PLAINTEXT', { [JAAS]: `${MODULE};` })).toThrow('jwks.endpoint.url')
})

it.each([
  ['file:///etc/keys.json', true],
  ['https://id.example/keys', true],
  ['http://localhost:8080/keys', true],
  ['http://[::1]/keys', true],
  ['http://id.example/keys', false],
  ['file://elsewhere/keys', false],
  ['ftp://id.example/keys', false],
  ['keys.json', false],
])('the address %s for keys is taken: %s', (url, isTaken) => {
  const take = () => BrokerOptions.from({ 'listener.name.in.sasl.oauthbearer.jwks.endpoint.url': url })
  if (isTaken) take()
  else expect(take).toThrow('Value must be an https URL')
})
