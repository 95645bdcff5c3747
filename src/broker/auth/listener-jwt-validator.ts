import type { Environment } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import { OptionsError } from '../../base/options.ts'
import { parseJaasOptions } from '../../model/security/jaas-options.ts'
import { JwksCache } from '../../security/jwt/jwks-cache.ts'
import { createJwksSource } from '../../security/jwt/jwks-source.ts'
import { type JwtClaimRules, JwtValidator } from '../../security/jwt/jwt-validator.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import { isLoopback } from '../options/host-and-port.ts'

type Dependencies = { readonly environment: Environment; readonly logger: Logger }

const JWKS_URL_CONFIG = 'sasl.oauthbearer.jwks.endpoint.url'
/** The prefix of the JAAS options with which Kafka's OAUTHBEARER login module configures unsigned tokens. */
const UNSECURED_PREFIX = 'unsecured'
const VALIDATOR_PREFIX = 'unsecuredValidator'

/**
 * Creates the validator for a listener's OAuth bearer tokens (JWTs). It refreshes its keys until `closed` is aborted.
 * @throws OptionsError if neither a JWKS URL nor unsigned tokens are configured, or if unsigned tokens would
 * be accepted from remote clients
 */
export function createListenerJwtValidator(
  options: BrokerOptions,
  listener: string,
  dependencies: Dependencies,
  closed: AbortSignal,
): JwtValidator {
  const { environment, logger } = dependencies
  const values = options.forListener(listener, 'OAUTHBEARER')
  const url = values.get(JWKS_URL_CONFIG)
  const jaas = parseJaasOptions(values.get('sasl.jaas.config') ?? '')
  if (url === null) return createUnsecuredValidator(options, listener, jaas, dependencies)
  const intervals = {
    refreshMs: values.get('sasl.oauthbearer.jwks.endpoint.refresh.ms'),
    retryMs: values.get('sasl.oauthbearer.jwks.endpoint.retry.backoff.ms'),
    retryMsMax: values.get('sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms'),
  }
  // As in Kafka, JAAS options name the provider's CA. The listener's own truststore is for its clients.
  const source = createJwksSource(url, environment, { get: (name) => jaas.get(name) ?? null })
  const keys = new JwksCache(source, intervals, environment, logger)
  void keys.refreshUntil(closed)
  const rules: JwtClaimRules = {
    userClaim: values.get('sasl.oauthbearer.sub.claim.name'),
    scopeClaim: values.get('sasl.oauthbearer.scope.claim.name'),
    scopes: values.get('sasl.oauthbearer.expected.scope'),
    audiences: values.get('sasl.oauthbearer.expected.audience'),
    issuer: values.get('sasl.oauthbearer.expected.issuer'),
    clockSkewSeconds: values.get('sasl.oauthbearer.clock.skew.seconds'),
  }
  return new JwtValidator(keys, rules, environment, logger)
}

/**
 * Creates a validator that accepts unsigned tokens, for development. The listener's JAAS config must opt in
 * with an `unsecured*` option.
 */
function createUnsecuredValidator(
  options: BrokerOptions,
  listener: string,
  jaas: ReadonlyMap<string, string>,
  { environment, logger }: Dependencies,
): JwtValidator {
  if (![...jaas.keys()].some((name) => name.startsWith(UNSECURED_PREFIX)))
    throw new OptionsError([
      `${JWKS_URL_CONFIG} is required: listener ${listener} uses OAUTHBEARER and needs the identity provider's keys to verify tokens`,
    ])
  if (!isLoopbackListener(options, listener))
    throw new OptionsError([
      `${JWKS_URL_CONFIG} is required: listener ${listener} accepts remote connections, and unsigned OAUTHBEARER tokens can be forged`,
    ])
  logger.warn(
    'unsigned OAUTHBEARER tokens are accepted: any client of this listener can impersonate any user',
    {
      listener,
    },
  )
  const rules: JwtClaimRules = {
    userClaim: jaas.get(`${VALIDATOR_PREFIX}PrincipalClaimName`) ?? 'sub',
    scopeClaim: jaas.get(`${VALIDATOR_PREFIX}ScopeClaimName`) ?? 'scope',
    scopes: (jaas.get(`${VALIDATOR_PREFIX}RequiredScope`) ?? '').split(' ').filter((scope) => scope !== ''),
    audiences: [],
    issuer: null,
    clockSkewSeconds: Number(jaas.get(`${VALIDATOR_PREFIX}AllowableClockSkewMs`) ?? 0) / 1_000,
  }
  return new JwtValidator(null, rules, environment, logger)
}

function isLoopbackListener(options: BrokerOptions, listener: string): boolean {
  const address =
    listener === 'HTTP' ? options.httpListener : options.listeners.find(({ name }) => name === listener)
  return address !== null && address !== undefined && isLoopback(address.host)
}
