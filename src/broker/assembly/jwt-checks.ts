import type { Environment } from '../../base/environment.ts'
import { jaasOptions } from '../../base/jaas-options.ts'
import type { Logger } from '../../base/logger.ts'
import { OptionsError } from '../../base/options.ts'
import { JwtChecks, type JwtRules } from '../../security/jwt/jwt-checks.ts'
import { KeySet } from '../../security/jwt/key-set.ts'
import { keySetSource } from '../../security/jwt/key-set-source.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import { isLoopback } from '../options/host-and-port.ts'

type Ports = { readonly environment: Environment; readonly logger: Logger }

const KEY_SET_URL = 'sasl.oauthbearer.jwks.endpoint.url'
/** The beginning of the options of Kafka's login module that are about tokens without a signature. */
const UNSECURED = 'unsecured'
const VALIDATOR = 'unsecuredValidator'

/**
 * The checks of tokens by which clients of a listener say who they are, as its options have them. Throws an OptionsError where these do
 * not say how, or would let anybody be anybody.
 */
export function jwtChecksOf(options: BrokerOptions, listener: string, ports: Ports): JwtChecks {
  const { environment, logger } = ports
  const values = options.ofListener(listener, 'OAUTHBEARER')
  const url = values.get(KEY_SET_URL)
  if (url === null) return unsecuredChecksOf(options, listener, ports)
  const times = {
    refreshMs: values.get('sasl.oauthbearer.jwks.endpoint.refresh.ms'),
    retryMs: values.get('sasl.oauthbearer.jwks.endpoint.retry.backoff.ms'),
    retryMsMax: values.get('sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms'),
  }
  const keys = new KeySet(keySetSource(url, environment), times, environment, logger)
  // Now, so that the log says at the start what is wrong with the address.
  void keys.refresh()
  const rules: JwtRules = {
    userClaim: values.get('sasl.oauthbearer.sub.claim.name'),
    scopeClaim: values.get('sasl.oauthbearer.scope.claim.name'),
    scopes: values.get('sasl.oauthbearer.expected.scope'),
    audiences: values.get('sasl.oauthbearer.expected.audience'),
    issuer: values.get('sasl.oauthbearer.expected.issuer'),
    clockSkewSeconds: values.get('sasl.oauthbearer.clock.skew.seconds'),
  }
  return new JwtChecks(keys, rules, environment, logger)
}

/** The checks of tokens without a signature, for trials, where options of the login module say that there are such. */
function unsecuredChecksOf(
  options: BrokerOptions,
  listener: string,
  { environment, logger }: Ports,
): JwtChecks {
  const jaas = jaasOptions(options.ofListener(listener, 'OAUTHBEARER').get('sasl.jaas.config') ?? '')
  if (![...jaas.keys()].some((name) => name.startsWith(UNSECURED)))
    throw new OptionsError([
      `${KEY_SET_URL} is required: listener ${listener} uses OAUTHBEARER and needs the identity provider's keys to verify tokens`,
    ])
  if (!isEncrypted(options, listener) && !isLocal(options, listener))
    throw new OptionsError([
      `${KEY_SET_URL} is required: listener ${listener} accepts remote connections, and unsigned OAUTHBEARER tokens can be forged`,
    ])
  logger.warn(
    'unsigned OAUTHBEARER tokens are accepted: any client of this listener can impersonate any user',
    {
      listener,
    },
  )
  const rules: JwtRules = {
    userClaim: jaas.get(`${VALIDATOR}PrincipalClaimName`) ?? 'sub',
    scopeClaim: jaas.get(`${VALIDATOR}ScopeClaimName`) ?? 'scope',
    scopes: (jaas.get(`${VALIDATOR}RequiredScope`) ?? '').split(' ').filter((scope) => scope !== ''),
    audiences: [],
    issuer: null,
    clockSkewSeconds: Number(jaas.get(`${VALIDATOR}AllowableClockSkewMs`) ?? 0) / 1_000,
  }
  return new JwtChecks(null, rules, environment, logger)
}

function isEncrypted(options: BrokerOptions, listener: string): boolean {
  return options.protocolOf(listener).endsWith('SSL')
}

function isLocal(options: BrokerOptions, listener: string): boolean {
  const address =
    listener === 'HTTP' ? options.httpListener : options.listeners.find(({ name }) => name === listener)
  return address !== null && address !== undefined && isLoopback(address.host)
}
