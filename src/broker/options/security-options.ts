import { boolean, className, double, int, list, long, password, short, string } from '../../base/options.ts'
import { parseJaasOptions } from '../../model/security/jaas-options.ts'
import {
  ignored,
  NO_JVM,
  NO_SASL_CLIENT,
  NO_TLS_EQUIVALENT,
  STORE_FORMAT_DETECTED,
  USES_PEER_PROTOCOL,
} from './ignored-option-reasons.ts'
import { validateJwksUrl } from './validators.ts'

/** In Kafka, `username` and `password` are the login of one broker. Millrace does not read them. */
function jaasOptionsForClients(text: string): string {
  return JSON.stringify(
    [...parseJaasOptions(text)].filter(([name]) => name !== 'username' && name !== 'password').sort(),
  )
}

/** The broker options for authentication, encryption and authorization. */
export const securityOptions = {
  'authorizer.class.name': string(
    '',
    "Set to Kafka's StandardAuthorizer class name to enforce ACLs. When empty, every client is allowed every operation.",
    { oneOf: ['', 'org.apache.kafka.metadata.authorizer.StandardAuthorizer'] },
  ),
  'super.users': string(
    '',
    "Principals that bypass ACL checks, as a semicolon-separated list of User:NAME. Same as in Kafka's StandardAuthorizer.",
    { isMillraceOnly: true },
  ),
  'allow.everyone.if.no.acl.found': boolean(
    'false',
    "Allows all users to access resources that have no ACL. Same as in Kafka's StandardAuthorizer.",
    { isMillraceOnly: true },
  ),
  'connection.failed.authentication.delay.ms': int(
    '100',
    'Delay before the broker closes a connection that failed authentication, in milliseconds.',
    { min: 0 },
  ),
  'connections.max.reauth.ms': long(
    '0',
    'Time after which a client must re-authenticate, in milliseconds. 0 disables re-authentication.',
  ),
  'delegation.token.expiry.check.interval.ms': long(
    '3600000',
    'Interval between checks for expired delegation tokens, in milliseconds.',
    { min: 1 },
  ),
  'delegation.token.expiry.time.ms': long(
    '86400000',
    'Time after which a delegation token expires unless it is renewed, in milliseconds.',
    { min: 1 },
  ),
  'delegation.token.max.lifetime.ms': long(
    '604800000',
    'Maximum lifetime of a delegation token, in milliseconds.',
    {
      min: 1,
    },
  ),
  'delegation.token.secret.key': password(null, 'Secret that delegation tokens are signed with.'),
  'principal.builder.class': className(
    'org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder',
    'Java class that builds the principal of a connection.',
    { dynamic: true, ignoredReason: NO_JVM },
  ),
  'secrets.key.file': string(
    null,
    'Path of the key file that encrypts stored secrets, such as the credentials of webhooks. All brokers need the same file, and backups do not contain it. When unset, the broker uses secrets.key in its data directory. A missing file is copied from another broker, or created if no broker has one.',
    { isMillraceOnly: true, scope: 'broker' },
  ),
  'security.bootstrap.presets': list(
    '',
    'Permission presets of the initial users, as USER:PRESET items such as backup:backup. They are granted only when security.bootstrap.users creates those users.',
    { isMillraceOnly: true, scope: 'broker' },
  ),
  'security.bootstrap.users': password(
    null,
    'Initial users, created once when a cluster starts without any. A semicolon-separated list of NAME=MECHANISM:KEYS that contains SCRAM keys, not passwords. `millrace security init` generates it.',
    { isMillraceOnly: true, scope: 'broker' },
  ),
  'security.inter.broker.protocol': string('PLAINTEXT', 'Security protocol between brokers.', {
    oneOf: ['PLAINTEXT'],
    ignoredReason: USES_PEER_PROTOCOL,
  }),
  'security.providers': string(null, 'Classes that provide security algorithms.', { ignoredReason: NO_JVM }),
  'sasl.client.callback.handler.class': className(null, 'Java class for SASL client callbacks.', {
    ignoredReason: NO_JVM,
  }),
  'sasl.enabled.mechanisms': list('GSSAPI', 'SASL mechanisms offered to clients.', {
    kafkaDifference:
      'when unset, the broker offers SCRAM-SHA-512 and SCRAM-SHA-256, and also PLAIN on TLS listeners',
  }),
  'sasl.jaas.config': password(null, 'JAAS configuration of SASL.', {
    kafkaDifference:
      'only users (`user_NAME="PASSWORD"`) and the options for unsecured OAUTHBEARER tokens are read',
    sharedPart: jaasOptionsForClients,
  }),
  ...ignored('Kerberos is not supported', {
    'sasl.kerberos.kinit.cmd': string('/usr/bin/kinit', 'Path of the Kerberos kinit command.', {
      dynamic: true,
    }),
    'sasl.kerberos.min.time.before.relogin': long(
      '60000',
      'Minimum time between Kerberos logins, in milliseconds.',
      { dynamic: true },
    ),
    'sasl.kerberos.principal.to.local.rules': list(
      'DEFAULT',
      'Rules that map Kerberos principals to short names.',
      { dynamic: true },
    ),
    'sasl.kerberos.service.name': string(null, 'Kerberos service name of the brokers.', { dynamic: true }),
    'sasl.kerberos.ticket.renew.jitter': double(
      '0.05',
      'Random jitter added to the Kerberos ticket renewal time, as a fraction.',
      { dynamic: true },
    ),
    'sasl.kerberos.ticket.renew.window.factor': double(
      '0.8',
      "Fraction of a Kerberos ticket's lifetime after which it is renewed.",
      { dynamic: true },
    ),
  }),
  'sasl.login.callback.handler.class': className(null, 'Java class for SASL login callbacks.', {
    ignoredReason: NO_JVM,
  }),
  'sasl.login.class': className(null, 'Java class for the SASL login.', { ignoredReason: NO_JVM }),
  ...ignored(NO_SASL_CLIENT, {
    'sasl.login.connect.timeout.ms': int(
      null,
      'Connection timeout for the SASL login provider, in milliseconds.',
    ),
    'sasl.login.read.timeout.ms': int(null, 'Read timeout for the SASL login provider, in milliseconds.'),
    'sasl.login.refresh.buffer.seconds': short(
      '300',
      'Minimum time before its expiry at which a login credential is refreshed, in seconds.',
      { dynamic: true },
    ),
    'sasl.login.refresh.min.period.seconds': short(
      '60',
      'Minimum time between refreshes of a SASL login credential, in seconds.',
      { dynamic: true },
    ),
    'sasl.login.refresh.window.factor': double(
      '0.8',
      "Fraction of a login credential's lifetime after which it is refreshed.",
      { dynamic: true },
    ),
    'sasl.login.refresh.window.jitter': double(
      '0.05',
      'Random jitter added to the credential refresh time, as a fraction.',
      { dynamic: true },
    ),
    'sasl.login.retry.backoff.max.ms': long(
      '10000',
      'Maximum backoff between SASL login attempts, in milliseconds.',
    ),
    'sasl.login.retry.backoff.ms': long(
      '100',
      'Initial backoff between SASL login attempts, in milliseconds.',
    ),
    'sasl.mechanism.controller.protocol': string('GSSAPI', 'SASL mechanism used to connect to controllers.'),
    'sasl.mechanism.inter.broker.protocol': string('GSSAPI', 'SASL mechanism between brokers.', {
      dynamic: true,
    }),
    'sasl.oauthbearer.assertion.algorithm': string(
      'RS256',
      'Algorithm that signs an OAuth client assertion.',
      { oneOf: ['ES256', 'RS256'], ignoreCase: true },
    ),
    'sasl.oauthbearer.assertion.claim.aud': string(null, 'Audience claim of an OAuth client assertion.'),
    'sasl.oauthbearer.assertion.claim.exp.seconds': int(
      '300',
      'Lifetime of an OAuth client assertion, in seconds.',
      { min: 0, max: 86400 },
    ),
    'sasl.oauthbearer.assertion.claim.iss': string(null, 'Issuer claim of an OAuth client assertion.'),
    'sasl.oauthbearer.assertion.claim.jti.include': boolean(
      'false',
      'Includes a jti claim in the OAuth client assertion.',
    ),
    'sasl.oauthbearer.assertion.claim.nbf.seconds': int(
      '60',
      'Number of seconds in the past from which an OAuth client assertion is valid.',
      { min: 0, max: 3600 },
    ),
    'sasl.oauthbearer.assertion.claim.sub': string(null, 'Subject claim of an OAuth client assertion.'),
    'sasl.oauthbearer.assertion.file': string(
      null,
      'File that contains a pre-generated OAuth client assertion.',
    ),
    'sasl.oauthbearer.assertion.private.key.file': string(
      null,
      'Path of the key that signs OAuth client assertions.',
    ),
    'sasl.oauthbearer.assertion.private.key.passphrase': password(
      null,
      'Passphrase of the key that signs OAuth client assertions.',
    ),
    'sasl.oauthbearer.assertion.template.file': string(
      null,
      'File of headers and claims added to an OAuth client assertion.',
    ),
    'sasl.oauthbearer.client.credentials.client.id': string(null, 'Client id for the OAuth token endpoint.'),
    'sasl.oauthbearer.client.credentials.client.secret': password(
      null,
      'Client secret for the OAuth token endpoint.',
    ),
  }),
  'sasl.oauthbearer.clock.skew.seconds': int(
    '30',
    'Clock skew allowed when validating an OAuth token, in seconds.',
  ),
  'sasl.oauthbearer.expected.audience': list(
    '',
    'Accepted values of the audience (aud) claim in OAuth tokens.',
  ),
  'sasl.oauthbearer.expected.issuer': string(
    null,
    'Required value of the issuer (iss) claim in OAuth tokens.',
  ),
  'sasl.oauthbearer.expected.scope': list(
    '',
    'Scopes that an OAuth token must contain. All of them are required.',
    { isMillraceOnly: true },
  ),
  'sasl.oauthbearer.jwks.endpoint.refresh.ms': long(
    '3600000',
    'Interval between refreshes of the JSON Web Key Set (JWKS), in milliseconds.',
  ),
  'sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms': long(
    '10000',
    'Maximum backoff between attempts to fetch the JWKS, in milliseconds.',
  ),
  'sasl.oauthbearer.jwks.endpoint.retry.backoff.ms': long(
    '100',
    'Initial backoff between attempts to fetch the JWKS, in milliseconds.',
  ),
  'sasl.oauthbearer.jwks.endpoint.url': string(
    null,
    'URL of the JSON Web Key Set (JWKS) used to verify OAuth tokens: https, a local file, or http on localhost.',
    { check: validateJwksUrl },
  ),
  'sasl.oauthbearer.jwt.retriever.class': className(
    'org.apache.kafka.common.security.oauthbearer.DefaultJwtRetriever',
    'Java class that fetches OAuth tokens.',
    { ignoredReason: NO_JVM },
  ),
  'sasl.oauthbearer.jwt.validator.class': className(
    'org.apache.kafka.common.security.oauthbearer.DefaultJwtValidator',
    'Java class that validates OAuth tokens.',
    { ignoredReason: NO_JVM },
  ),
  'sasl.oauthbearer.scope': string(null, 'Scope requested from the OAuth token endpoint.', {
    ignoredReason: NO_SASL_CLIENT,
  }),
  'sasl.oauthbearer.scope.claim.name': string('scope', 'Name of the scope claim in OAuth tokens.'),
  'sasl.oauthbearer.sub.claim.name': string('sub', 'Name of the subject claim in OAuth tokens.'),
  'sasl.oauthbearer.token.endpoint.url': string(null, 'URL of the OAuth token endpoint.', {
    ignoredReason: NO_SASL_CLIENT,
  }),
  'sasl.server.callback.handler.class': className(null, 'Java class for SASL server callbacks.', {
    ignoredReason: NO_JVM,
  }),
  'sasl.server.max.receive.size': int('524288', 'Maximum size of a SASL token a client may send, in bytes.', {
    ignoredReason: 'the SASL message size limit is fixed at 524288 bytes',
  }),
  'ssl.allow.dn.changes': boolean(
    'false',
    'Allows a reloaded TLS certificate to have a different distinguished name.',
    {
      ignoredReason: NO_TLS_EQUIVALENT,
    },
  ),
  'ssl.allow.san.changes': boolean(
    'false',
    'Allows a reloaded TLS certificate to drop subject alternative names.',
    {
      ignoredReason: NO_TLS_EQUIVALENT,
    },
  ),
  'ssl.cipher.suites': list('', 'The enabled TLS cipher suites. Empty enables the built-in defaults.', {}),
  'ssl.client.auth': string(
    'none',
    'Whether a TLS client certificate is required, requested (optional) or not used.',
    {
      oneOf: ['required', 'requested', 'none'],
    },
  ),
  'ssl.enabled.protocols': list('TLSv1.2,TLSv1.3', 'The enabled TLS versions.', {}),
  'ssl.endpoint.identification.algorithm': string(
    'https',
    "Algorithm that verifies a server's host name against its certificate. Empty disables verification.",
    { dynamic: true, ignoredReason: NO_TLS_EQUIVALENT },
  ),
  'ssl.engine.factory.class': className(null, 'Java class that creates TLS engines.', {
    dynamic: true,
    ignoredReason: NO_JVM,
  }),
  'ssl.key.password': password(null, 'Password of the TLS private key.', { dynamic: true, scope: 'broker' }),
  'ssl.keymanager.algorithm': string('SunX509', 'Algorithm of the Java TLS key manager.', {
    dynamic: true,
    ignoredReason: NO_JVM,
  }),
  'ssl.keystore.certificate.chain': password(null, "The broker's TLS certificate chain, in PEM format.", {
    dynamic: true,
    scope: 'broker',
  }),
  'ssl.keystore.key': password(null, "The broker's TLS private key, in PEM format.", {
    dynamic: true,
    scope: 'broker',
  }),
  'ssl.keystore.location': string(null, 'Path of the key store.', { dynamic: true, scope: 'broker' }),
  'ssl.keystore.password': password(null, 'Password of the key store.', { dynamic: true, scope: 'broker' }),
  'ssl.keystore.type': string('JKS', 'Format of the key store.', {
    dynamic: true,
    ignoredReason: STORE_FORMAT_DETECTED,
  }),
  'ssl.principal.mapping.rules': string(
    'DEFAULT',
    "Rules that map a client certificate's distinguished name to a user name.",
  ),
  'ssl.protocol': string('TLSv1.3', 'TLS version used to create the SSL context.', {
    dynamic: true,
    ignoredReason: NO_TLS_EQUIVALENT,
  }),
  'ssl.provider': string(null, 'Java security provider for TLS.', { dynamic: true, ignoredReason: NO_JVM }),
  'ssl.secure.random.implementation': string(null, 'Java SecureRandom implementation for TLS.', {
    dynamic: true,
    ignoredReason: NO_JVM,
  }),
  'ssl.trustmanager.algorithm': string('PKIX', 'Algorithm of the Java TLS trust manager.', {
    dynamic: true,
    ignoredReason: NO_JVM,
  }),
  'ssl.truststore.certificates': password(null, 'Trusted certificates in PEM.', {
    dynamic: true,
    scope: 'broker',
  }),
  'ssl.truststore.location': string(null, 'Path of the trust store.', { dynamic: true, scope: 'broker' }),
  'ssl.truststore.password': password(null, 'Password of the trust store.', {
    dynamic: true,
    ignoredReason: NO_TLS_EQUIVALENT,
  }),
  'ssl.truststore.type': string('JKS', 'Format of the trust store.', {
    dynamic: true,
    ignoredReason: STORE_FORMAT_DETECTED,
  }),
}
