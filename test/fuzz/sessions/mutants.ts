import { edit, type Mutant } from '../../faults/mutants.ts'

const LOGIN = 'src/broker/net/login.js'
const GUARDS = 'src/broker/authorization/guards.js'
const SCRAM = 'src/security/sasl/scram.js'

const mutant = (name: string, file: string, find: string, replace: string): Mutant => ({
  name,
  edits: [edit(file, find, replace)],
})

/** Only a service life finds these. */
const SERVICE_MUTANTS: readonly Mutant[] = [
  mutant(
    'a user keeps the last role that was revoked',
    'src/security/rules/rules.js',
    'this.#roles.delete(user);',
    ';',
  ),
  mutant(
    'the scope of an API key is ignored',
    'src/security/rules/rules.js',
    '!scope.includes(operation, type, name)',
    'false',
  ),
  mutant(
    'a definition stays active after its owner loses a permission',
    'src/broker/assembly/owners.js',
    'cached?.version === version',
    'cached',
  ),
  mutant(
    'one user can take all memory of a service',
    'src/machine/system/memory-budget.js',
    'userPercent: (user) => config.userPercent(user)',
    'userPercent: () => 100',
  ),
]

/** Each takes out one rule of who may do and see what. */
export const MUTANTS: readonly Mutant[] = [
  ...SERVICE_MUTANTS,
  mutant('whoever says nothing is let in', LOGIN, 'if (!this.#setting.isRequired)', 'if (true)'),
  mutant('a session has no end', LOGIN, 'this.#setting.environment.monotonicMs() < this.#endsMs', 'true'),
  mutant('another user takes over a session', LOGIN, 'if (principal.name !== before)', 'if (false)'),
  mutant(
    'a nonce is not compared',
    SCRAM,
    '(final.nonce === nonce || final.nonce === first.nonce + nonce)',
    'true',
  ),
  mutant('a proof is not looked at', SCRAM, 'if (!isProven || session === null)', 'if (session === null)'),
  mutant(
    'an empty name to act for is the only one that is looked at',
    'src/security/sasl/plain.js',
    "if (authorizationId !== '' && authorizationId !== user)",
    'if (false)',
  ),
  mutant(
    'a password is good for every user',
    'src/security/users/password-checks.js',
    '.update(keys.serverKey).update(password)',
    '.update(password)',
  ),
  mutant('lists are not looked through', GUARDS, 'return name === null || ports', 'return true || ports'),
  mutant(
    'one resource is not looked at',
    GUARDS,
    '=> authorizer.allows(context.connection',
    '=> true || authorizer.allows(context.connection',
  ),
  mutant(
    'an id shows a topic that its name would hide',
    'src/broker/authorization/topic-visibility.js',
    'topic.topicId === ZERO_UUID ? topic.name : ports.topics.nameOf(topic.topicId)',
    'topic.name ?? ports.topics.nameOf(topic.topicId)',
  ),
  mutant(
    'a list of all topics has hidden ones',
    GUARDS,
    'if (name !== null && authorizer.allows(connection, operation, type, name))',
    'if (name !== null)',
  ),
  mutant(
    'a wildcard rule reaches internal topics',
    'src/security/rules/rules.js',
    'needsExactName(operation, type, name) &&',
    'false &&',
  ),
  mutant(
    'clients can change the fixed configs of internal topics',
    'src/broker/metadata/metadata-machine.js',
    'if (fixed !== null)',
    'if (false)',
  ),
  mutant(
    'a rule that denies is weaker than one that allows',
    'src/security/rules/rules.js',
    'return (verdict & (ALLOWED | DENIED)) === ALLOWED;',
    'return (verdict & ALLOWED) === ALLOWED;',
  ),
]

/** Arguments with which a mutant is found sooner. */
export const MUTANT_HINTS: Readonly<Record<string, readonly string[]>> = {
  ...Object.fromEntries(SERVICE_MUTANTS.map(({ name }) => [name, ['--services']])),
  'an empty name to act for is the only one that is looked at': ['--seed', '14'],
  'an id shows a topic that its name would hide': ['--seed', '15'],
  'a rule that denies is weaker than one that allows': ['--seed', '15'],
}
