import { UnsecuredJWT } from 'jose'
import { expect, it } from 'vitest'
import { ManualEnvironment } from '../../base/environment.ts'
import { silentLogger } from '../../base/logger.ts'
import { BrokerOptions } from '../options/broker-options.ts'
import { createListenerJwtValidator } from './listener-jwt-validator.ts'

const environment = new ManualEnvironment()
const JAAS = 'listener.name.in.oauthbearer.sasl.jaas.config'
const MODULE = 'org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required'

function createValidator(host: string, protocol: string, settings: Record<string, string>) {
  const options = BrokerOptions.from({
    listeners: `IN://${host}:9093`,
    'listener.security.protocol.map': `IN:${protocol}`,
    ...settings,
  })
  return createListenerJwtValidator(options, 'IN', { environment, logger: silentLogger }, AbortSignal.abort())
}

it('accepts unsigned tokens only if configured, and only on a loopback listener', async () => {
  const exp = environment.wallMs() / 1_000 + 60
  const unsecuredSettings = {
    [JAAS]: `${MODULE} unsecuredValidatorPrincipalClaimName="user" unsecuredValidatorRequiredScope="a";`,
  }
  const validator = createValidator('127.0.0.1', 'SASL_PLAINTEXT', unsecuredSettings)
  const token = new UnsecuredJWT({ user: 'alice', scope: 'a b', exp }).encode()
  expect(await validator.validate(token)).toMatchObject({ isValid: true, user: 'alice' })
  expect(await validator.validate(new UnsecuredJWT({ user: 'alice', exp }).encode())).toMatchObject({
    isValid: false,
  })
  for (const protocol of ['SASL_PLAINTEXT', 'SASL_SSL'])
    expect(() => createValidator('0.0.0.0', protocol, unsecuredSettings)).toThrow(
      'unsigned OAUTHBEARER tokens can be forged',
    )
  expect(() => createValidator('127.0.0.1', 'SASL_PLAINTEXT', { [JAAS]: `${MODULE};` })).toThrow(
    'jwks.endpoint.url',
  )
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
])('validates the JWKS URL %s (accepted: %s)', (url, isAccepted) => {
  const parse = () => BrokerOptions.from({ 'listener.name.http.sasl.oauthbearer.jwks.endpoint.url': url })
  if (isAccepted) parse()
  else expect(parse).toThrow('Value must be an https URL')
})

it.each(['127.999.1.1', '127.0.0.256', '127.08.0.1'])(
  'does not treat the host name %s as loopback',
  (host) => {
    const settings = { [JAAS]: `${MODULE} unsecuredValidatorPrincipalClaimName="user";` }
    expect(() => createValidator(host, 'SASL_PLAINTEXT', settings)).toThrow('can be forged')
  },
)
