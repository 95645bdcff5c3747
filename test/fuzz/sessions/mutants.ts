import { edit, type Mutant } from '../../faults/mutants.ts'

const LOGIN = 'src/broker/net/login.js'
const GUARDS = 'src/broker/authorization/guards.js'
const SCRAM = 'src/security/sasl/scram.js'

const mutant = (name: string, file: string, find: string, replace: string): Mutant => ({
  name,
  edits: [edit(file, find, replace)],
})

/** Each takes out one rule of who may do and see what. */
export const MUTANTS: readonly Mutant[] = [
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
