import { edit, type Mutant } from '../../harness/mutant.ts'

const LOGIN = 'src/broker/net/sasl-server-authenticator.js'
const GUARDS = 'src/broker/auth/request-checks/request-check.js'
const SCRAM = 'src/security/sasl/scram.js'

const mutant = (name: string, file: string, find: string, replace: string): Mutant => ({
  name,
  edits: [edit(file, find, replace)],
})

/** Mutants that only fuzzing the service endpoints detects. */
const SERVICE_MUTANTS: readonly Mutant[] = [
  mutant(
    'a user keeps the last role that was revoked',
    'src/security/acl/acl-authorizer.js',
    'this.#rolesByUser.delete(user);',
    ';',
  ),
  mutant(
    'the scope of an API key is ignored',
    'src/security/acl/acl-authorizer.js',
    '!scope.includes(operation, type, name)',
    'false',
  ),
  mutant(
    'a definition stays active after its owner loses a permission',
    'src/broker/auth/owner-authorizer.js',
    'cached?.version === version',
    'cached',
  ),
  mutant(
    'one user can take all memory of a service',
    'src/state-machine/service/memory-budget.js',
    'userPercent: (user) => config.userPercent(user)',
    'userPercent: () => 100',
  ),
]

/** Deliberate authentication and authorization bugs that the fuzzer must detect. */
export const MUTANTS: readonly Mutant[] = [
  ...SERVICE_MUTANTS,
  mutant('authentication is not required', LOGIN, 'if (!this.#options.isRequired)', 'if (true)'),
  mutant(
    'sessions never expire',
    LOGIN,
    'this.#options.environment.monotonicMs() < this.#expiresAtMs',
    'true',
  ),
  mutant('reauthentication can change the user', LOGIN, 'if (principal.name !== previousName)', 'if (false)'),
  mutant(
    'the SCRAM nonce is not verified',
    SCRAM,
    '(final.nonce === nonce || final.nonce === first.nonce + nonce)',
    'true',
  ),
  mutant(
    'the SCRAM proof is not verified',
    SCRAM,
    'if (!isProofValid || session === null)',
    'if (session === null)',
  ),
  mutant(
    'the PLAIN authorization ID is not verified',
    'src/security/sasl/plain.js',
    "if (authorizationId !== '' && authorizationId !== user)",
    'if (false)',
  ),
  mutant(
    'a cached password is accepted for every user',
    'src/security/users/password-verifier.js',
    '.update(keys.serverKey)\n            .update(password)',
    '.update(password)',
  ),
  mutant('resource lists in requests are not authorized', GUARDS, 'if (name === null)', 'if (true)'),
  mutant(
    'single resources are not authorized',
    GUARDS,
    'if (authorizer.allows(context.connection',
    'if (true || authorizer.allows(context.connection',
  ),
  mutant(
    'a lookup by ID reveals a hidden topic',
    'src/broker/auth/request-checks/metadata-checks.js',
    'topic.topicId === ZERO_UUID ? topic.name : dependencies.topics.nameOf(topic.topicId)',
    'topic.name ?? dependencies.topics.nameOf(topic.topicId)',
  ),
  mutant(
    'listing all topics reveals hidden ones',
    GUARDS,
    'if (name !== null && authorizer.allows(connection, operation, type, name))',
    'if (name !== null)',
  ),
  mutant(
    'a wildcard ACL matches internal topics',
    'src/security/acl/acl-authorizer.js',
    'requiresExactAcl(operation, type, name) &&',
    'false &&',
  ),
  mutant(
    'clients can change the fixed configs of internal topics',
    'src/broker/metadata/metadata-machine.js',
    'if (fixedError !== null)',
    'if (false)',
  ),
  mutant(
    'a rejected login keeps its request memory after a disconnect',
    'src/broker/net/sasl-server-authenticator.js',
    'this.#rejectedExchange = exchange;',
    '',
  ),
  mutant(
    'an allow ACL overrides a deny ACL',
    'src/security/acl/acl-authorizer.js',
    'return (result & (ACL_ALLOWED | ACL_DENIED)) === ACL_ALLOWED;',
    'return (result & ACL_ALLOWED) === ACL_ALLOWED;',
  ),
]

/** Fuzzer arguments that detect a mutant (a deliberate bug) sooner, by mutant name. */
export const MUTANT_HINTS: Readonly<Record<string, readonly string[]>> = {
  ...Object.fromEntries(SERVICE_MUTANTS.map(({ name }) => [name, ['--services']])),
  'the PLAIN authorization ID is not verified': ['--seed', '14'],
  'a lookup by ID reveals a hidden topic': ['--seed', '15'],
  'an allow ACL overrides a deny ACL': ['--seed', '15'],
}
